/** Renders the manual as the pages that the daemon serves below /ui/manual, so that a runbook opens without a network. */
import { globSync, readFileSync } from 'node:fs';
import { dirname, extname, join, relative } from 'node:path';
import { Marked, Renderer, type RendererObject } from 'marked';
import { builtPageName } from '../../src/api/dashboard/page-names.ts';

/** Runbooks link to guides, and those to the reference, so every page for users is rendered. */
const PAGES = ['docs/**/*.md', 'CHANGELOG.md', 'SECURITY.md'];
const FOR_CONTRIBUTORS = ['docs/contributing/**'];
const IMAGE_TYPES: Readonly<Record<string, string>> = {
  '.png': 'image/png',
  '.svg': 'image/svg+xml',
};

/** The anchor that GitHub derives from a heading. The manual's links use these. */
export function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replace(/[^\p{L}\p{N} _-]/gu, '')
    .replaceAll(' ', '-');
}

/** @returns the HTML of each page, by the name of its file in dist/dashboard */
export function renderManual(root: string): Map<string, string> {
  const pages = new Set(globSync(PAGES, { cwd: root, exclude: FOR_CONTRIBUTORS }));
  return new Map([...pages].map((page) => [builtPageName(page), renderPage(root, page, pages)]));
}

/** A page keeps its path as its address, so the links between pages need no change. */
function renderPage(root: string, page: string, pages: ReadonlySet<string>): string {
  const targetOf = (href: string): string => join(dirname(page), href.split('#')[0] ?? '');
  const usesOfAnchor = new Map<string, number>();
  let title: string | undefined;
  const renderer: RendererObject = {
    heading({ text, tokens, depth }) {
      const content = this.parser.parseInline(tokens);
      title ??= content.replace(/<[^>]*>/g, '');
      const anchor = anchorOf(text);
      const uses = usesOfAnchor.get(anchor) ?? 0;
      usesOfAnchor.set(anchor, uses + 1);
      return `<h${depth} id="${anchor}${uses === 0 ? '' : `-${uses}`}">${content}</h${depth}>\n`;
    },
    link({ href, raw, tokens }) {
      const content = this.parser.parseInline(tokens);
      // A bare address such as http://host:port is an example.
      if (!raw.startsWith('[')) return content;
      if (/^(#|https?:)/.test(href) || pages.has(targetOf(href))) return false;
      // The daemon serves no other files of the package, such as those in deploy/.
      return `${content} (<code>${targetOf(href)}</code>)`;
    },
    image(token) {
      const data = readFileSync(join(root, targetOf(token.href)), 'base64');
      const href = `data:${IMAGE_TYPES[extname(token.href)]};base64,${data}`;
      return Renderer.prototype.image.call(this, { ...token, href });
    },
  };
  const markdown = readFileSync(join(root, page), 'utf8');
  const body = new Marked({ renderer }).parse(markdown, { async: false });
  // Relative, so that the pages work below a proxy's path prefix.
  const top = relative(join('/ui/manual', dirname(page)), '/');
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${title ?? page} · Tenure</title>
<link rel="icon" href="${top}/ui/icon.svg">
<link rel="stylesheet" href="${top}/ui/app.css">
</head>
<body>
<nav class="masthead row">
<div class="row"><img src="${top}/ui/icon.svg" alt="Tenure" width="28" height="28"> <a href="${top}/ui/manual/docs/README.md">Manual</a></div>
<a href="${top}/ui">Dashboard</a>
</nav>
<main class="manual">
${body}</main>
</body>
</html>
`;
}
