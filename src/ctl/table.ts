/** Tables as patronictl prints them (C-7.1): borders of `+`, `-` and `|`, with the title in the top border. */
import { table as draw, getBorderCharacters } from 'table';

const BORDER = { ...getBorderCharacters('ramac'), joinLeft: '+', joinJoin: '+', joinRight: '+' };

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
  const cells = [columns.map((column) => column.title), ...rows].map((row) =>
    columns.map((_, index) => printable(row[index] ?? '')),
  );
  // If any row has several lines, rules separate the rows.
  const isTall = cells.some((row) => row.some((cell) => cell.includes('\n')));
  const text = draw(cells, {
    border: BORDER,
    columns: columns.map(({ right }) => ({ alignment: right ? 'right' : 'left' })),
    drawHorizontalLine: (line, lines) => isTall || line <= 1 || line === lines,
  });
  const rule = text.slice(0, text.indexOf('\n'));
  // patronictl closes an empty table with a second rule.
  const end = rows.length === 0 ? `\n${rule}` : '';
  return titled(rule, title) + text.slice(rule.length, -1) + end;
}

/** Shows a tab or another control character as its escape, because it has no width of its own. */
function printable(text: string): string {
  return text.replace(/[^\P{Cc}\n]/gu, (character) => JSON.stringify(character).slice(1, -1));
}

function titled(rule: string, title: string): string {
  if (title === '') return rule;
  const shown = ` ${title} `.slice(0, rule.length - 2);
  return `+${shown}${rule.slice(1 + shown.length)}`;
}
