/** The existing tables that --data-only fills, from either kind of source. */
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';

/** Those of a partitioned table are in its partitions, whereas an inheriting table counts by itself. */
const ROWS_OF = `SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || oid::regclass::text
  FROM pg_class WHERE oid = ANY ($1::regclass[]) ORDER BY oid::regclass::text`;

/** For the open transaction of `copy`. It waits for the clients that are writing, so that their rows are seen. */
export async function lockAgainstWrites(
  copy: Connection,
  tables: readonly string[],
): Promise<void> {
  if (tables.length === 0) return;
  const busy = await copy.rejection(
    `SET LOCAL lock_timeout = '30s'; LOCK ${tables.join()} IN EXCLUSIVE MODE`,
  );
  if (busy !== null) throw new Error(`${busy}; stop the clients of the target database`);
}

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

/** The query that finds a row which violates the key. Keys of partitions are checked with their parent. */
const VIOLATIONS = `
  SELECT format('%I on %s', conname, conrelid::regclass) AS name,
    format('SELECT FROM %s c WHERE num_nulls(%s) %s AND NOT EXISTS (SELECT FROM %s p WHERE %s)',
      CASE child.relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || conrelid::regclass, columns,
      CASE confmatchtype WHEN 'f' THEN '< ' || cardinality(conkey) ELSE '= 0' END,
      CASE parent.relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || confrelid::regclass, matches) AS sql
  FROM pg_constraint k JOIN pg_class child ON child.oid = conrelid JOIN pg_class parent ON parent.oid = confrelid,
    LATERAL (SELECT string_agg(format('c.%I', c.attname), ', '),
        string_agg(format('p.%I OPERATOR(%s.%s) c.%I %s', p.attname, oprnamespace::regnamespace, oprname, c.attname,
          (SELECT format('COLLATE %s.%I', collnamespace::regnamespace, collname) FROM pg_collation WHERE oid = p.attcollation)), ' AND ')
      FROM unnest(conkey, confkey, conpfeqop) u (own, other, operator) JOIN pg_operator o ON o.oid = operator
      JOIN pg_attribute c ON (c.attrelid, c.attnum) = (conrelid, own)
      JOIN pg_attribute p ON (p.attrelid, p.attnum) = (confrelid, other)) m (columns, matches)
  WHERE contype = 'f' AND convalidated AND conparentid = 0 AND (to_jsonb(k) ->> 'conperiod') IS DISTINCT FROM 'true'
    AND ARRAY[conrelid, confrelid]::regclass[] && ($1::regclass[] ||
      ARRAY(SELECT pg_partition_ancestors(t) FROM unnest($1::regclass[]) t))
  ORDER BY 1`;

/** Rows are loaded in any order, with foreign keys off. This checks the keys from and to `tables`. */
export async function requireForeignKeys(
  copy: Connection,
  tables: readonly string[],
): Promise<void> {
  const violated: string[] = [];
  for (const { name, sql } of await copy.query<Record<'name' | 'sql', string>>(VIOLATIONS, [
    tables,
  ]))
    if (await copy.exists(sql)) violated.push(name);
  if (violated.length > 0)
    throw new Error(`the rows violate foreign keys of the target: ${violated.join(', ')}`);
}
