import { readFileSync } from 'node:fs';
import { slug } from 'github-slugger';
import { deadLinks } from './dead-links.mjs';
import { sidebar } from './sidebar.mjs';
import { tableLabels } from './table-labels.mjs';

export default {
  title: 'Tenure',
  description: 'High availability for PostgreSQL',
  // An empty icon keeps browsers from requesting /favicon.ico.
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  // The pages are written for GitHub: its anchors apply, and braces are plain text.
  markdown: {
    anchor: { slugify: (heading) => slug(heading) },
    attrs: { disable: true },
    // An address such as http://host:port is an example, not a link.
    linkify: false,
    config(markdown) {
      markdown.use(tableLabels);
      const render = markdown.renderer.rules.code_inline;
      markdown.renderer.rules.code_inline = (...args) =>
        render(...args).replace('<code', '<code v-pre');
    },
  },
  themeConfig: {
    sidebar: sidebar(readFileSync(new URL('../docs/README.md', import.meta.url), 'utf8')),
    outline: [2, 3],
    search: { provider: 'local', options: { detailedView: true } },
  },
  // The search index is one large chunk, which is loaded only for a search.
  vite: { build: { chunkSizeWarningLimit: 2000 } },
  // deadLinks() replaces VitePress's own check.
  ignoreDeadLinks: true,
  buildEnd({ outDir, site }) {
    const dead = deadLinks(outDir, site.base);
    if (dead.length > 0) throw new Error(`dead links:\n${dead.join('\n')}`);
  },
};
