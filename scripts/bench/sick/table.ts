/** The table of performance.md: a line for each fault, with the medians of its three figures side by side. */
import { cellOf, type Results, tableOf } from '../report.ts';
import { nameOf } from '../rows.ts';

/** In the order of each row's figures. */
const COLUMNS = [
  { title: 'Without a commit, s', digits: 1 },
  { title: 'Commits made, %', digits: 0 },
  { title: 'Commits only on the sick machine', digits: 0 },
];

export function faultTable(results: Results): string[] {
  const { rows, subjects } = results;
  const head = COLUMNS.flatMap(({ title }) =>
    subjects.map(({ label }, index) => `${index === 0 ? `${title}:` : '…'} ${label}`),
  );
  const lines = rows.map((row) => {
    const cells = Object.keys(row.figures).flatMap((id, column) =>
      subjects.map((subject) => {
        const { summary, failures } = cellOf(results, { id, row }, subject);
        return summary?.median.toFixed(COLUMNS[column]?.digits) ?? (failures[0] ? 'failed' : '–');
      }),
    );
    return [row.figures[nameOf(row)]?.title ?? '', ...cells];
  });
  return tableOf(['Fault', ...head], lines);
}
