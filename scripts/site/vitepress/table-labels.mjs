/** A markdown-it plugin that gives each cell its column's heading as `data-label`, which style.css shows on a phone. */
export function tableLabels(markdown) {
  markdown.core.ruler.push('table-labels', ({ tokens }) => {
    let headings = [];
    let column = 0;
    for (const [index, token] of tokens.entries()) {
      if (token.type === 'table_open') headings = [];
      else if (token.type === 'tr_open') column = 0;
      else if (token.type === 'th_open')
        headings.push(tokens[index + 1].children.map(({ content }) => content).join(''));
      else if (token.type === 'td_open') token.attrSet('data-label', headings[column++]);
    }
  });
}
