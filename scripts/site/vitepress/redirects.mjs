// Messages and alert rules of earlier releases name pages that have since been merged into others.
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';

/** Writes a redirect for each former page. A link keeps its anchor if the new page has that heading. */
export function writeRedirects(folder, moved) {
  for (const [former, target] of Object.entries(moved)) {
    const [page, section = ''] = target.replace('.md', '.html').split(/(?=#)/);
    const html = readFileSync(join(folder, page), 'utf8');
    const anchors = [...html.matchAll(/<h\d id="([^"]+)"/g)].map(([, id]) => `#${id}`);
    const link = relative(dirname(former), page);
    writeFileSync(
      join(folder, `${former}.html`),
      `<!doctype html>
<meta charset="utf-8">
<title>Moved</title>
<script>location.replace("${link}" + (${JSON.stringify(anchors)}.includes(location.hash) ? location.hash : "${section}"))</script>
<a href="${link}${section}">This page has moved.</a>
`,
    );
  }
}
