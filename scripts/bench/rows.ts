/** The rows of a benchmark's table. A row is one thing that is measured. */
import { type Options, refusal } from './options.ts';
import type { RoundLog } from './phases.ts';

export type Unit = 's' | 'ms' | '1/s' | '%' | 'MB' | '1/min' | '';

/** What this project aims at. A rate in 1/s should be at least as high, anything else at most. */
export interface Goal {
  readonly median?: number;
  readonly max?: number;
  /** A multiple of Patroni's median in the same run. */
  readonly timesPatroni?: number;
}

/** One line of the table. */
export interface Figure {
  readonly title: string;
  readonly unit: Unit;
  readonly goal: Goal;
}

export function figure(title: string, unit: Unit = 's', goal: Goal | number = {}): Figure {
  return { title, unit, goal: typeof goal === 'number' ? { median: goal } : goal };
}

/** One column of the table: a daemon, a size or a method. */
export interface Subject {
  readonly label: string;
  /** The first line of `--version`. */
  readonly version?: string;
}

export const TENURE: Subject = { label: 'Tenure' };

export const isPatroni = ({ version = '' }: Subject): boolean => version.startsWith('patroni');

/** One round of one subject. */
export interface Turn<S extends Subject = Subject> {
  readonly subject: S;
  /** From 1 to `rounds`. */
  readonly round: number;
  readonly rounds: number;
  readonly options: Options;
}

export interface Outcome {
  /** By the ids of the row's figures. */
  readonly values: Readonly<Record<string, number | undefined>>;
  /** The number of acknowledged rows that the cluster lacks afterwards. */
  readonly lost?: number;
  /** Further numbers, for the round's line and the JSON. */
  readonly details?: Readonly<Record<string, number>>;
  /** For --phases, by the ids of the figures. */
  readonly logs?: Readonly<Record<string, RoundLog>>;
}

export interface Row<Input = never> {
  /** By id. The first id is the row's name, but `--rows` accepts any of them. */
  readonly figures: Readonly<Record<string, Figure>>;
  /** A name for several rows in `--rows`. */
  readonly group?: string;
  /** Replication is asynchronous, so a lost row does not fail the round. */
  readonly mayLoseRows?: boolean;
  /** The number of rounds, if it is not the requested one. */
  rounds?(requested: number): number;
  measure(input: Input): Promise<Outcome>;
}

export const nameOf = ({ figures }: Row): string => Object.keys(figures)[0] ?? '';

export const once = (): number => 1;

export function rowNames(rows: readonly Row[]): string {
  return [...rows.map(nameOf), ...new Set(rows.flatMap(({ group }) => group ?? []))].join(', ');
}

/** The named rows, in the target's order. @throws BadOption */
export function selectRows(rows: readonly Row[], names?: readonly string[]): readonly Row[] {
  if (names === undefined) return rows;
  const has = (row: Row, name: string): boolean =>
    row.group === name || Object.hasOwn(row.figures, name);
  const unknown = names.filter((name) => !rows.some((row) => has(row, name)));
  if (unknown.length > 0) throw refusal('rows', unknown.join(', '), rowNames(rows));
  return rows.filter((row) => names.some((name) => has(row, name)));
}
