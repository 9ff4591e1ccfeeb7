/** Tables as patronictl prints them (C-7.1): borders of `+`, `-` and `|`, with the title in the top border. */

export interface Column {
  readonly title: string;
  /** Numbers are aligned to the right, and so is their title. */
  readonly right?: boolean;
}

/** @param title shown in the top border; '' for none */
export function table(
  title: string,
  columns: readonly Column[],
  rows: readonly (readonly string[])[],
): string {
  const cells = rows.map((row) => row.map((cell) => cell.split('\n')));
  const widths = columns.map((column, index) =>
    cells
      .flatMap((row) => row[index] ?? [])
      .reduce((widest, line) => Math.max(widest, width(line)), width(column.title)),
  );
  const rule = `+${widths.map((size) => '-'.repeat(size + 2)).join('+')}+`;
  const lineOf = (texts: readonly string[]): string => {
    const padded = texts.map((text, index) => {
      const space = ' '.repeat((widths[index] ?? 0) - width(text));
      return columns[index]?.right ? space + text : text + space;
    });
    return `| ${padded.join(' | ')} |`;
  };
  const bodies = cells.map((row) => {
    const height = Math.max(...row.map(({ length }) => length));
    const lines = Array.from({ length: height }, (_, line) => row.map((cell) => cell[line] ?? ''));
    return lines.map(lineOf).join('\n');
  });
  // If any row has several lines, rules separate the rows.
  const tall = bodies.some((body) => body.includes('\n'));
  const body = bodies.length === 0 ? [] : [bodies.join(tall ? `\n${rule}\n` : '\n')];
  const head = lineOf(columns.map((column) => column.title));
  return [titled(rule, title), head, rule, ...body, rule].join('\n');
}

function titled(rule: string, title: string): string {
  if (title === '') return rule;
  const shown = ` ${title} `.slice(0, rule.length - 2);
  return `+${shown}${rule.slice(1 + shown.length)}`;
}

/** Counts code points, not UTF-16 units. */
function width(text: string): number {
  return [...text].length;
}
