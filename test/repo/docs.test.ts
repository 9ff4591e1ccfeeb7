/** Links in the manual, and references to the manual from the code, lead somewhere. */
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { anchorOf } from '../../scripts/build/manual.ts';

interface Reference {
  readonly file: string;
  readonly target: string;
}

const root = resolve(import.meta.dirname, '../..');

function files(...patterns: string[]): string[] {
  return globSync(patterns, { cwd: root, exclude: ['deploy/containers/secrets'] }).filter((file) =>
    statSync(join(root, file)).isFile(),
  );
}

/** A page is read without its code blocks, where `#` starts a comment and not a heading. */
function text(file: string): string {
  const content = readFileSync(join(root, file), 'utf8');
  return file.endsWith('.md') ? content.replace(/^ *```[\s\S]*?^ *```/gm, '') : content;
}

/** The anchors that GitHub derives from a page's headings. */
function anchors(page: string): string[] {
  return (text(page).match(/(?<=^#+ ).+/gm) ?? []).map(anchorOf);
}

function references(sources: string[], pattern: RegExp): Reference[] {
  return sources.flatMap((file) =>
    (text(file).match(pattern) ?? []).map((target) => ({ file, target })),
  );
}

function isBroken({ target }: Reference): boolean {
  const [path = '', anchor] = target.split('#');
  return !existsSync(join(root, path)) || (anchor !== undefined && !anchors(path).includes(anchor));
}

const isForContributors = (page: string) => /^(CONTRIBUTING\.md|docs\/contributing\/)/.test(page);

const pages = files('*.md', 'docs/**/*.md');
const links = references(pages, /(?<=\]\()(?![a-z]+:)[^)\s]+/g).map(({ file, target }) => ({
  file,
  target: target.startsWith('#') ? file + target : join(dirname(file), target),
}));

describe('the manual', () => {
  it('has relative links and anchors that resolve', () => {
    expect(links).not.toEqual([]);
    expect(links.filter(isBroken)).toEqual([]);
  });

  it('has every page listed in its contents', () => {
    const listed = links
      .filter(({ file }) => file === 'docs/README.md')
      .map(({ target }) => target);
    expect(
      pages.filter((page) => !listed.includes(page) && !isForContributors(page)).sort(),
    ).toEqual(['README.md', 'docs/README.md']);
  });

  it('has every page for contributors listed in CONTRIBUTING.md', () => {
    const listed = links
      .filter(({ file }) => file === 'CONTRIBUTING.md')
      .map(({ target }) => target);
    expect(files('docs/contributing/*.md').filter((page) => !listed.includes(page))).toEqual([]);
  });

  it("has no link from a user's page to one for contributors, which the package lacks", () => {
    const leaving = links.filter(
      ({ file, target }) => !isForContributors(file) && isForContributors(target),
    );
    expect(leaving).toEqual([]);
  });

  it('names source files that exist', () => {
    const named = references(pages, /(?<=`)(?:src|test|scripts|deploy)\/[\w./@-]+(?=`)/g);
    expect(named).not.toEqual([]);
    expect(named.filter(isBroken)).toEqual([]);
  });

  it('has every page that the code and the deployment files refer to', () => {
    const sources = files('{src,bin,deploy,scripts}/**', '*.{yml,yaml}', 'Dockerfile');
    const named = references(sources, /\bdocs\/[\w./-]+\.(?:md|jsonl?)(?:#[\w-]+)?/g);
    expect(named).not.toEqual([]);
    expect(named.filter(isBroken)).toEqual([]);
  });
});
