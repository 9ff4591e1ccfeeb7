/** The tables of a PostgreSQL database whose rows pg_dump copies, and snapshots of them. */
import { escapeLiteral } from 'pg';
import type { Connection } from './connection.ts';

/** Names are quoted for SQL. */
export interface Table {
  readonly name: string;
  /** Comma-separated. A restore can change the order of inherited columns, so they are always named. */
  readonly columns: string;
  /** The WHERE clause that selects the user's rows of an extension's configuration table, or ''. */
  readonly filter: string;
  /** False for unlogged tables and those of extensions. */
  readonly publishable: boolean;
  readonly ofExtension: boolean;
  /** Set if the rows may go to another partition of this table: the hash of an enum depends on its OIDs. */
  readonly rehashedIn: string | null;
  readonly identity: 'index' | 'full' | 'none';
}

export const USER_SCHEMAS =
  "(SELECT oid FROM pg_namespace WHERE nspname !~ '^(pg_|information_schema$)')";

export const NOT_EXCLUDED = (
  relation: string,
): string => `NOT (SELECT format('"%s"."%s"', replace(nspname, '"', '""'),
  replace(${relation}.relname, '"', '""')) = ANY ($1::text[]) FROM pg_namespace WHERE oid = ${relation}.relnamespace)`;

/** Relations as `c`; of those in extensions only the ones that are marked as configuration. */
export const DUMPED_RELATIONS = `pg_class c
  LEFT JOIN (SELECT unnest(extconfig) AS id, unnest(extcondition) AS condition FROM pg_extension) config
    ON config.id = c.oid
  WHERE relnamespace IN ${USER_SCHEMAS} AND (config.id IS NOT NULL OR NOT EXISTS (
    SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e'))`;

/** The same, without the relations named in `$1`. Needs no privilege on their schemas. */
export const IMPORTED = `${DUMPED_RELATIONS} AND ${NOT_EXCLUDED('c')}`;

/** Makes the text of a value exact, and the same on every server. */
export const TEXT_FORMATS = `SET LOCAL DateStyle = ISO; SET LOCAL IntervalStyle = postgres;
  SET LOCAL TimeZone = 'UTC'; SET LOCAL extra_float_digits = 3; SET LOCAL bytea_output = hex;
  SET LOCAL xmloption = content; SET LOCAL quote_all_identifiers = off; SET LOCAL row_security = off`;

/** Partitioned tables are represented by their partitions. */
export async function listTables(
  connection: Connection,
  excluded: readonly string[],
): Promise<Table[]> {
  const rows = await quotedColumn(
    connection,
    `SELECT json_build_object(
       'name', c.oid::regclass::text,
       'columns', (SELECT coalesce(string_agg(quote_ident(attname), ', ' ORDER BY attnum), '')
         FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped),
       'filter', coalesce(config.condition, ''),
       'publishable', relpersistence = 'p' AND config.id IS NULL,
       'ofExtension', config.id IS NOT NULL,
       'rehashedIn', CASE WHEN relispartition THEN (SELECT pg_partition_root(c.oid)::text
         FROM pg_partition_tree(pg_partition_root(c.oid)) JOIN pg_partitioned_table ON partrelid = relid
         JOIN pg_opclass o ON o.oid = ANY (partclass) WHERE partstrat = 'h' AND opcname = 'enum_ops' LIMIT 1) END,
       'identity', CASE WHEN relreplident = 'f' THEN 'full'
         WHEN pg_get_replica_identity_index(c.oid) IS NULL THEN 'none' ELSE 'index' END)
     FROM ${IMPORTED} AND relkind = 'r' ORDER BY c.oid::regclass::text`,
    [excluded],
  );
  return rows.map((row) => JSON.parse(row) as Table);
}

/** For SQL that one server generates for the other, which may reserve more keywords. */
export async function quotedColumn(
  connection: Connection,
  sql: string,
  values: readonly unknown[] = [],
): Promise<string[]> {
  await connection.query('SET quote_all_identifiers = on');
  const rows = await connection.column(sql, values);
  await connection.query('SET quote_all_identifiers = off');
  return rows;
}

/**
 * Starts a transaction with a fixed view of the tables. The locks only hold off TRUNCATE and table
 * rewrites, which would make a table look empty in the snapshot.
 * @returns the snapshot's name for pg_dump
 */
export function beginSnapshot(
  connection: Connection,
  tables: readonly Table[],
  exported?: string,
): Promise<string> {
  return connection.value(
    [
      'BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY',
      ...(exported === undefined ? [] : [`SET TRANSACTION SNAPSHOT ${escapeLiteral(exported)}`]),
      TEXT_FORMATS,
      ...tables.map(({ name }) => `LOCK ONLY ${name} IN ACCESS SHARE MODE`),
      'SELECT pg_export_snapshot()',
    ].join(';'),
  );
}
