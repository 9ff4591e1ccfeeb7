import { join } from 'node:path';

/** The navigation: one group for each section of docs/README.md, with the links of that section's list. */
export function sidebar(contents) {
  const [, ...sections] = contents.split(/^## /m);
  if (sections.length === 0) throw new Error('docs/README.md has no sections of pages');
  return sections.map((section) => ({
    text: section.slice(0, section.indexOf('\n')),
    collapsed: false,
    items: [...section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm)].map(([, text, page]) => ({
      text,
      link: join('/docs', page),
    })),
  }));
}
