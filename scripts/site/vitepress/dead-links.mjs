// VitePress's own check covers only links between pages. This one also covers anchors, files and the navigation.
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const ORIGIN = 'http://site.invalid';

/** Returns one line for each link in the built site that leads nowhere, and each resource on another host. */
export function deadLinks(folder, base) {
  const files = new Set(globSync('**', { cwd: folder }));
  const pages = new Map(
    [...files]
      .filter((file) => file.endsWith('.html'))
      .map((file) => [file, readFileSync(join(folder, file), 'utf8')]),
  );

  function problem(page, tag, link) {
    const url = new URL(link, ORIGIN + base + page);
    if (url.protocol === 'data:') return null;
    if (url.origin !== ORIGIN) return tag === 'a' ? null : 'is loaded from the network';
    const file = decodeURIComponent(url.pathname.slice(base.length)).replace(
      /(^|\/)$/,
      '$1index.html',
    );
    if (!url.pathname.startsWith(base) || !files.has(file)) return 'does not exist';
    const anchor = decodeURIComponent(url.hash.slice(1));
    return anchor === '' || pages.get(file)?.includes(` id="${anchor}"`)
      ? null
      : 'has no such heading';
  }

  return [...pages].flatMap(([page, html]) =>
    [...html.matchAll(/<(a|img|link|script)\b[^>]*? (?:href|src)="([^"]*)"/g)].flatMap(
      ([, tag, link]) => {
        const found = problem(page, tag, link);
        return found === null ? [] : [`${page}: ${link} ${found}`];
      },
    ),
  );
}
