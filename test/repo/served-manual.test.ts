/** The manual as the daemon serves it. */
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { renderManual } from '../../scripts/build/manual.ts';
import { builtPageName } from '../../src/api/dashboard/page-names.ts';
import * as runbooks from '../../src/protocol/runbooks.ts';

const ROOT = resolve(import.meta.dirname, '../..');
/** Below a proxy's path prefix. */
const UI = 'https://proxy.invalid/shop/ui';
const MANUAL = `${UI}/manual/`;
const built = renderManual(ROOT);

function htmlAt(url: URL): string | undefined {
  const address = url.origin + url.pathname;
  if (!address.startsWith(MANUAL)) return undefined;
  return built.get(builtPageName(address.slice(MANUAL.length)));
}

function exists(url: URL): boolean {
  if ([UI, `${UI}/app.css`, `${UI}/icon.svg`].includes(url.href)) return true;
  const anchor = decodeURIComponent(url.hash.slice(1));
  return htmlAt(url)?.includes(anchor === '' ? '<h1' : ` id="${anchor}"`) === true;
}

it('has every runbook, and no dead link or file from the network on any page that they lead to', () => {
  const first = [...Object.keys(runbooks.RUNBOOKS), runbooks.FAILOVER_RUNBOOK];
  const links = new Set(first.map((page) => MANUAL + page));
  const pages = new Set<string>();
  // A set's iterator also visits what is added meanwhile.
  for (const link of links) {
    const html = htmlAt(new URL(link));
    if (html === undefined || pages.has(html)) continue;
    pages.add(html);
    for (const [, tag, target = ''] of html.matchAll(/<(\w+) [^>]*?(?:href|src)="([^"]*)"/g))
      if (!(tag === 'a' ? /^https?:/ : /^data:image\//).test(target))
        links.add(new URL(target, link).href);
  }
  expect([...links].filter((link) => !exists(new URL(link)))).toEqual([]);
  expect(pages.size).toBe(built.size);
});

it('shows placeholders such as <id> as text', () => {
  const known =
    /^(!doctype|!--|html|head|meta|title|link|body|nav|div|main|img|a|p|h\d|[uo]l|li|pre|code|em|strong|blockquote|hr|br|table|thead|tbody|t[rhd])$/;
  const tags = new Set([...built.values()].flatMap((html) => html.match(/(?<=<)[!\w-]+/g) ?? []));
  expect([...tags].filter((tag) => !known.test(tag))).toEqual([]);
});

it("is complete when it is built from the image's context", () => {
  const context = mkdtempSync(join(tmpdir(), 'tenure-context-'));
  onTestFinished(() => rmSync(context, { recursive: true }));
  const included = readFileSync(join(ROOT, '.dockerignore'), 'utf8').match(/(?<=^!)[\w.]+$/gm);
  for (const path of included?.filter((one) => one !== 'src') ?? [])
    cpSync(join(ROOT, path), join(context, path), { recursive: true });
  expect(renderManual(context)).toEqual(built);
});
