// Usage: prepare.mjs REPOSITORY PAGES. Adapts the copied Markdown in PAGES to a site: the README becomes the
// home page, and each linked file of the repository becomes a page, which a browser shows instead of downloading.
import { globSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { dirname, extname, join } from 'node:path';

const [repository, pages] = process.argv.slice(2);

/** A code block or span, which is left alone, or the path in a relative link. */
const CODE_OR_LINK = /^ *```[\s\S]*?^ *```|`[^`\n]*`|(?<=\]\()(?![a-z]+:)([^)#\s]+)/gm;
const LANGUAGES = {
  '.ini': 'ini',
  '.json': 'json',
  '.sh': 'sh',
  '.ts': 'ts',
  '.yaml': 'yaml',
  '.yml': 'yaml',
};

function writeFilePage(file) {
  const content = readFileSync(join(repository, file), 'utf8').trimEnd();
  const fence = '`'.repeat(8);
  const code = `${fence}${LANGUAGES[extname(file)] ?? 'text'}\n${content}\n${fence}`;
  const settings = 'search: false\naside: false\nprev: false\nnext: false';
  mkdirSync(join(pages, dirname(file)), { recursive: true });
  writeFileSync(join(pages, `${file}.md`), `---\n${settings}\n---\n\n# \`${file}\`\n\n${code}\n`);
}

/** A link to a missing file stays as it is, and the check of the built site reports it. */
function siteLink(page, link) {
  const file = join(dirname(page), link);
  if (file === 'README.md') return join(dirname(link), 'index.md');
  if (/\.(md|png|svg)$/.test(file) || file.startsWith('..')) return link;
  if (!statSync(join(repository, file), { throwIfNoEntry: false })?.isFile()) return link;
  writeFilePage(file);
  return `${link}.md`;
}

for (const page of globSync('**/*.md', { cwd: pages })) {
  const text = readFileSync(join(pages, page), 'utf8');
  const adapted = text.replace(CODE_OR_LINK, (match, link) =>
    link ? siteLink(page, link) : match,
  );
  writeFileSync(join(pages, page), adapted);
}
renameSync(join(pages, 'README.md'), join(pages, 'index.md'));
