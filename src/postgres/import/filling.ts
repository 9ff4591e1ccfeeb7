/** The existing tables that --data-only fills, from either kind of source. */
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';

/** Those of a partitioned table are in its partitions, whereas an inheriting table counts by itself. */
const ROWS_OF = `SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || oid::regclass::text
  FROM pg_class WHERE oid = ANY ($1::regclass[]) ORDER BY oid::regclass::text`;

/**
 * Migrations often insert rows of their own, which only --truncate may delete.
 * @param tables qualified and quoted; they exist in the target
 */
export async function requireFillable(
  job: Job,
  copy: Connection,
  tables: readonly string[],
  truncate: boolean,
): Promise<void> {
  const filled: string[] = [];
  for (const rows of await copy.column(ROWS_OF, [tables]))
    if (await copy.exists(`SELECT FROM ${rows}`)) filled.push(rows.replace(/^ONLY /, ''));
  if (filled.length === 0) return;
  if (!truncate)
    throw new Error(
      `these tables of the target already hold rows: ${filled.join(', ')}; replace the rows with --truncate, or keep them with --exclude-table`,
    );
  job.warn(`--truncate deletes the rows that the target has in ${filled.join(', ')}`);
}

export async function emptyTables(copy: Connection, oids: readonly string[]): Promise<void> {
  const tables = await copy.column(ROWS_OF, [oids]);
  if (tables.length === 0 || (await copy.rejection(`TRUNCATE ${tables.join()}`)) === null) return;
  // Another table has a foreign key to one of them. This session does not enforce those on DELETE.
  for (const rows of tables) await copy.query(`DELETE FROM ${rows}`);
}
