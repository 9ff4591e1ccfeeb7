/** The table that gives a benchmark's database its size. */
import { type Node, query } from '../../../test/support/lab/index.ts';
import type { LabTurn } from '../rounds.ts';

export type SizeTurn = LabTurn<{ readonly label: string; readonly mb: number }>;

export const ROWS_PER_MB = 3400;
/** For work that grows with the size. */
export const LONG_MS = 1_800_000;

export const longQuery = ({ postgresPort }: Node, sql: string) =>
  query({ port: postgresPort, statementMs: LONG_MS }, sql);

export const filling = (mb: number): string =>
  `CREATE TABLE filled AS SELECT g AS id, repeat(md5(g::text), 8) AS note FROM generate_series(1, ${mb * ROWS_PER_MB}) g;
   ALTER TABLE filled ADD PRIMARY KEY (id)`;

export async function fill(primary: Node, mb: number): Promise<void> {
  await longQuery(primary, filling(mb));
}
