/** The navigation: one group for each row of the table under the README's heading "Documentation". */
export function sidebar(readme) {
  const section = readme.split(/^## /m).find((text) => text.startsWith('Documentation\n')) ?? '';
  const groups = [...section.matchAll(/^\| (.+?) \|(.*\]\(.*)\|$/gm)].map(([, topic, cell]) => ({
    text: topic,
    collapsed: false,
    items: [...cell.matchAll(/\[(.+?)\]\((.+?)\)/g)].map(([, text, page]) => ({
      text,
      link: `/${page}`,
    })),
  }));
  if (groups.length === 0) throw new Error('README.md has no table of pages under "Documentation"');
  return groups;
}
