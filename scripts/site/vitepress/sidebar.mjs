import { join } from 'node:path';

/** The navigation: one group for each row of the table in docs/README.md. */
export function sidebar(contents) {
  const groups = [...contents.matchAll(/^\| (.+?) \|(.*\]\(.*)\|$/gm)].map(([, topic, cell]) => ({
    text: topic,
    collapsed: false,
    items: [...cell.matchAll(/\[(.+?)\]\((.+?)\)/g)].map(([, text, page]) => ({
      text,
      link: join('/docs', page),
    })),
  }));
  if (groups.length === 0) throw new Error('docs/README.md has no table of pages');
  return groups;
}
