/** The table that gives a benchmark's database its size. */
import { type Node, query } from '../../../test/support/lab/index.ts';
import type { LabTurn } from '../rounds.ts';

export type SizeTurn = LabTurn<{ readonly label: string; readonly mb: number }>;

export const ROWS_PER_MB = 3400;
/** For work that grows with the size. */
export const LONG_MS = 1_800_000;

export const longQuery = ({ postgresPort }: Node, sql: string) =>
  query({ port: postgresPort, statementMs: LONG_MS }, sql);

/** Prints each id with a note of 256 characters, which repeats 32 random hexadecimal digits. */
const NOTES = `awk '{ s = ""; for (i = 0; i < 4; i++) s = s sprintf("%08x", rand() * 2^31); print $1, s s s s s s s s }'`;

/** The rows are loaded frozen, because a vacuum would write the whole table to the WAL again. */
export const filling = (mb: number): string =>
  `CREATE TABLE filled (id int, note text);
   COPY filled FROM PROGRAM $$seq ${mb * ROWS_PER_MB} | ${NOTES}$$ (FREEZE, DELIMITER ' ');
   ALTER TABLE filled ADD PRIMARY KEY (id)`;

export async function fill(primary: Node, mb: number): Promise<void> {
  await longQuery(primary, filling(mb));
}
