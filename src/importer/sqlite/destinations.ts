/** Finds the existing tables and columns into which --data-only loads those of an SQLite file. */
import { escapeIdentifier as quote } from 'pg';
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import { USER_SCHEMAS } from '../tables.ts';
import type { SqliteColumn, SqliteFile, SqliteTable } from './file.ts';
import { fold } from './tokens.ts';

/** The types of a column with a domain are those beneath the domain. */
export interface TargetColumn {
  readonly name: string;
  /** With its length or precision. */
  readonly type: string;
  /** Without them. */
  readonly baseType: string;
  readonly generated: boolean;
  /** The sequence that numbers it, qualified and quoted. */
  readonly sequence: string | null;
}

interface TargetTable {
  readonly name: string;
  readonly schema: string;
  /** Qualified and quoted. */
  readonly relation: string;
  /** For FROM, without the rows of inheriting tables. */
  readonly rows: string;
  readonly partition: boolean;
  readonly columns: readonly TargetColumn[];
}

export interface Pair {
  readonly from: SqliteColumn;
  readonly to: TargetColumn;
}

export interface Destination extends TargetTable {
  readonly source: SqliteTable;
  /** The columns that are loaded. */
  readonly pairs: readonly Pair[];
}

const TARGET_TABLES = `
  SELECT json_build_object('name', relname, 'schema', nspname, 'relation', c.oid::regclass::text,
    'rows', CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || c.oid::regclass, 'partition', relispartition,
    'columns', ARRAY(
      SELECT json_build_object('name', attname, 'generated', attgenerated <> '',
        'type', format_type(base.type, base.modifier), 'baseType', format_type(base.type, -1),
        'sequence', coalesce(pg_get_serial_sequence(c.oid::regclass::text, attname), (
          SELECT min(seqrelid::regclass::text) FROM pg_attrdef d
            JOIN pg_depend ON (classid, objid, refclassid) = (d.tableoid, d.oid, c.tableoid)
            JOIN pg_sequence ON seqrelid = refobjid WHERE (adrelid, adnum) = (attrelid, attnum))))
      FROM pg_attribute, LATERAL (
        WITH RECURSIVE chain (type, modifier, depth) AS (
          SELECT atttypid, atttypmod, 0 UNION ALL
          SELECT typbasetype, typtypmod, depth + 1 FROM chain JOIN pg_type t ON t.oid = type AND typtype = 'd')
        SELECT * FROM chain ORDER BY depth DESC LIMIT 1) base
      WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum))
  FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
  WHERE n.oid IN ${USER_SCHEMAS} AND relkind IN ('r', 'p')
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')
  ORDER BY nspname, relname`;

/** Those with exactly that name, or else with that name in another case. PostgreSQL cuts names at 63 bytes. */
function namesakes<T extends { readonly name: string }>(
  candidates: readonly T[],
  name: string,
): T[] {
  const cut = name.slice(0, new TextEncoder().encodeInto(name, new Uint8Array(63)).read);
  const exact = candidates.filter((candidate) => candidate.name === cut);
  return exact.length > 0 ? exact : candidates.filter((other) => fold(other.name) === fold(cut));
}

/** @throws Error names all data for which the target has no place */
export async function destinationsOf(
  job: Job,
  copy: Connection,
  file: SqliteFile,
  tables: readonly SqliteTable[],
): Promise<Destination[]> {
  const existing = (await copy.column(TARGET_TABLES)).map((row) => JSON.parse(row) as TargetTable);
  const destinations: Destination[] = [];
  const problems: string[] = [];
  const missing = async (what: string, table: string, holdsData: string): Promise<void> => {
    if (await file.some(table, holdsData)) problems.push(`the target has no ${what}`);
    else job.warn(`the target has no ${what}, which is empty in the file`);
  };
  for (const source of tables) {
    const all = namesakes(existing, source.target);
    const inPublic = all.filter(({ schema }) => schema === 'public');
    const [table, ...others] = inPublic.length > 0 ? inPublic : all;
    if (table === undefined) {
      await missing(`table ${quote(source.name)}`, source.name, '1');
      continue;
    }
    if (others.length > 0 || destinations.some(({ relation }) => relation === table.relation))
      problems.push(`the name of table ${quote(source.name)} is ambiguous in the target`);
    const pairs: Pair[] = [];
    for (const from of source.columns) {
      const [to, ...alike] = namesakes(table.columns, from.target);
      const what = `column ${quote(source.name)}.${quote(from.name)}`;
      if (to === undefined) await missing(what, source.name, `${quote(from.name)} IS NOT NULL`);
      else if (alike.length > 0) problems.push(`the name of ${what} is ambiguous in the target`);
      else if (!to.generated) pairs.push({ from, to });
      else if (!source.clauses.generated.has(from.name))
        job.warn(`the target generates ${what}, so its values are neither copied nor compared`);
    }
    if (pairs.length === 0) problems.push(`${table.relation} has no column of the file's table`);
    for (const { name, generated } of table.columns)
      if (!generated && !pairs.some(({ to }) => to.name === name))
        job.warn(`column ${table.relation}.${quote(name)} is not in the file and gets its default`);
    destinations.push({ ...table, source, pairs });
  }
  if (destinations.length === 0) problems.push('no table of the file is in the target');
  if (problems.length > 0)
    throw new Error(
      `${problems.join('; ')}. Run the same migrations on both databases, or use --exclude-table`,
    );
  const untouched = existing
    .filter(
      ({ relation, partition }) =>
        !partition && !destinations.some((one) => one.relation === relation),
    )
    .map(({ relation }) => relation);
  if (untouched.length > 0)
    job.warn(`these tables of the target get no rows: ${untouched.join(', ')}`);
  return destinations;
}
