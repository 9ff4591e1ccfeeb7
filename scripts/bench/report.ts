/** What a run prints and writes: a table of medians and ranges in Markdown, missed goals, phases and JSON. */
import { cpus, loadavg } from 'node:os';
import { phases } from './phases.ts';
import type { Figure, Outcome, Row, Subject, Unit } from './rows.ts';
import { isPatroni, nameOf } from './rows.ts';
import { type Summary, summary } from './statistics.ts';

export interface Round {
  readonly row: Row;
  readonly subject: Subject;
  readonly outcome: Outcome;
  /** A round that lost rows has both a failure and its values. */
  readonly failure?: string | undefined;
}

export interface Results {
  readonly rows: readonly Row[];
  readonly subjects: readonly Subject[];
  readonly rounds: readonly Round[];
}

/** One line of the table. */
interface Line extends Figure {
  readonly id: string;
  readonly row: Row;
}

const DIGITS: Readonly<Partial<Record<Unit, number>>> = { s: 2, '%': 2, '1/min': 1 };

const linesOf = ({ rows }: Results): Line[] =>
  rows.flatMap((row) => Object.entries(row.figures).map(([id, one]) => ({ ...one, id, row })));

export function cellOf(
  { rounds }: Results,
  { id, row }: Pick<Line, 'id' | 'row'>,
  subject: Subject,
) {
  const own = rounds.filter((round) => round.row === row && round.subject === subject);
  const samples = own.flatMap(({ outcome: { values, lost, details } }) => {
    const value = values[id];
    return value === undefined ? [] : { value, ...(id === nameOf(row) && { lost, details }) };
  });
  const failures = own.flatMap(({ failure }) => failure ?? []);
  return { samples, failures, summary: summary(samples.map(({ value }) => value)) };
}

export const tableOf = (head: readonly string[], lines: readonly string[][]): string[] =>
  [head, head.map(() => '---'), ...lines].map((cells) => `| ${cells.join(' | ')} |`);

export function loadAverage(): string {
  return loadavg()
    .map((value) => value.toFixed(2))
    .join(' ');
}

export function conditions({ subjects, loadBefore }: Results & { loadBefore: string }): string {
  return [
    new Date().toISOString().slice(0, 10),
    `${cpus().length} processors`,
    `load average ${loadBefore} before, and ${loadAverage()} after`,
    ...subjects.flatMap(({ label, version }) => (version ? `${label}: ${version}` : [])),
  ].join('; ');
}

/** With exactly two subjects, the last column has the ratio of their medians. */
export function markdown(results: Results): string[] {
  const { subjects } = results;
  const compared = subjects.length === 2;
  const counts = results.rounds.some(({ outcome }) => outcome.lost !== undefined);
  const head = subjects.flatMap(({ label }) => [
    `${label}: median (min–max)`,
    ...(counts ? ['rows lost'] : []),
  ]);
  if (compared) head.push(`${subjects[1]?.label} ÷ ${subjects[0]?.label}`);
  const lines = linesOf(results).map((line) => {
    const cells = subjects.map((subject) => cellOf(results, line, subject));
    const texts = cells.flatMap(({ samples, failures, summary }) => {
      const failed = failures.length > 0 ? [`${failures.length} rounds failed`] : [];
      const value = [...(summary ? [summaryText(line, summary)] : []), ...failed].join('; ');
      const lost = samples.flatMap((sample) => sample.lost ?? []);
      const total = lost.length > 0 ? String(lost.reduce((a, b) => a + b)) : '–';
      return [value || '–', ...(counts ? [total] : [])];
    });
    const ratio = Number(cells[1]?.summary?.median) / Number(cells[0]?.summary?.median);
    if (compared) texts.push(Number.isFinite(ratio) ? ratio.toFixed(2) : '–');
    return [line.title, goalText(line), ...texts];
  });
  return tableOf(['measured', 'goal', ...head], lines);
}

function summaryText({ unit }: Figure, { median, min, max }: Summary): string {
  const text = (value: number): string =>
    value === Infinity ? 'never' : value.toFixed(DIGITS[unit] ?? 0);
  return `${`${text(median)} ${unit}`.trim()} (${text(min)}–${text(max)})`;
}

function goalText({ goal: { median, max, timesPatroni }, unit }: Figure): string {
  const sign = unit === '1/s' ? '≥' : '≤';
  const parts = [
    median !== undefined && `${sign} ${median} ${unit}`.trim(),
    timesPatroni !== undefined && `${sign} ${timesPatroni} × Patroni`,
    max !== undefined && `at most ${max} ${unit}`,
  ];
  return parts.filter(Boolean).join(', ') || '–';
}

/** A sentence for each goal that was missed. The goals do not apply to Patroni. */
export function misses(results: Results): string[] {
  const patroni = results.subjects.find(isPatroni);
  return linesOf(results).flatMap((line) =>
    results.subjects.flatMap((subject) => {
      const found = cellOf(results, line, subject).summary;
      if (found === undefined || isPatroni(subject)) return [];
      const theirs = patroni && cellOf(results, line, patroni).summary?.median;
      // A comparison with NaN is false, so a goal that is not set is never missed.
      const limit = line.goal.median ?? Number(line.goal.timesPatroni) * Number(theirs);
      const beyond = line.unit === '1/s' ? found.median < limit : found.median > limit;
      if (!beyond && found.max <= (line.goal.max ?? Infinity)) return [];
      return `${subject.label} missed a goal: ${line.title}: ${summaryText(line, found)}, goal ${goalText(line)}`;
    }),
  );
}

export function phaseTables(results: Results): string[] {
  const head = ['ms after the fault', 'since the line before', 'who', 'what'];
  return linesOf(results).flatMap(({ id, title }) =>
    results.subjects.flatMap((subject) => {
      const own = results.rounds.filter((round) => round.subject === subject);
      const lines = phases(own.flatMap(({ outcome }) => outcome.logs?.[id] ?? [])).map(
        ({ at, took, who, what }) => [at.toFixed(0), `+${took.toFixed(0)}`, who, what],
      );
      if (lines.length === 0) return [];
      return ['', `### ${title}: ${subject.label}`, '', ...tableOf(head, lines)];
    }),
  );
}

/** All samples. */
export function json(results: Results): string {
  const daemons = results.subjects.map((subject) => {
    const rows = linesOf(results).map((line) => [
      line.id,
      { unit: line.unit, ...cellOf(results, line, subject) },
    ]);
    return { ...subject, rows: Object.fromEntries(rows) };
  });
  return `${JSON.stringify({ at: new Date().toISOString(), load: loadavg(), daemons }, null, 2)}\n`;
}
