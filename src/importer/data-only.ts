/** Whether the rows and sequences of a PostgreSQL source fit the schema that the target already has. */
import { escapeLiteral } from 'pg';
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';
import { IMPORTED, quotedColumn, type Table } from './tables.ts';

interface Column {
  readonly table: string;
  readonly name: string;
  readonly type: string;
  readonly generated: boolean;
  readonly notNull: boolean;
  readonly defaulted: boolean;
  readonly sequence: string | null;
}

/** A partition takes the sequence of its root. */
async function columnsOf(connection: Connection, tables: readonly Table[]): Promise<Column[]> {
  const rows = await quotedColumn(
    connection,
    `SELECT json_build_object('table', name, 'name', quote_ident(attname), 'type', format_type(atttypid, atttypmod),
       'generated', attgenerated <> '', 'notNull', attnotnull, 'defaulted', atthasdef OR attidentity <> '',
       'sequence', pg_get_serial_sequence(coalesce(pg_partition_root(attrelid), attrelid)::text, attname))
     FROM unnest($1::text[]) name JOIN pg_attribute ON attrelid = to_regclass(name) WHERE attnum > 0 AND NOT attisdropped`,
    [tables.map(({ name }) => name)],
  );
  return rows.map((row) => JSON.parse(row) as Column);
}

const keyOf = ({ table, name }: Column): string => `${table}.${name}`;

export interface SequencePair {
  readonly from: string;
  readonly to: string;
}

export interface Fit {
  readonly sequences: readonly SequencePair[];
  /** Moves the target's sequences that have no counterpart past the imported values. */
  readonly advance: readonly string[];
}

export async function listSequences(
  source: Connection,
  excluded: readonly string[],
): Promise<string[]> {
  return await quotedColumn(source, `SELECT c.oid::regclass FROM ${IMPORTED} AND relkind = 'S'`, [
    excluded,
  ]);
}

export async function checkFit(
  job: Job,
  source: Connection,
  copy: Connection,
  tables: readonly Table[],
  sequences: readonly string[],
): Promise<Fit> {
  const lacking = (names: readonly string[], kind: string): Promise<string[]> =>
    copy.column(
      `SELECT name FROM unnest($1::text[]) name
        WHERE NOT EXISTS (SELECT FROM pg_class WHERE oid = to_regclass(name) AND relkind = $2)`,
      [names, kind],
    );
  const absent = await lacking(
    tables.map(({ name }) => name),
    'r',
  );
  const present = tables.filter(({ name }) => !absent.includes(name));
  const there = new Map((await columnsOf(source, present)).map((one) => [keyOf(one), one]));
  const here = new Map((await columnsOf(copy, present)).map((one) => [keyOf(one), one]));
  const pairs = [...there].map(([key, from]) => ({ key, from, to: here.get(key) }));
  const added = [...here.values()].filter((column) => !there.has(keyOf(column)));
  const problems = Object.entries({
    'the target has no ordinary table of these names; create them, or use --exclude-table': absent,
    'the target lacks these columns': pairs.filter(({ to }) => !to).map(({ key }) => key),
    'these columns are generated on one side only': pairs
      .filter(({ from, to }) => to && from.generated !== to.generated)
      .map(({ key }) => key),
    'these columns of the target are NOT NULL, have no default and are not in the source': added
      .filter(({ notNull, defaulted }) => notNull && !defaulted)
      .map(keyOf),
  }).flatMap(([text, names]) => (names.length > 0 ? `${text}: ${names.join(', ')}` : []));
  if (problems.length > 0) throw new Error(problems.join('. Also, '));
  job.warnOf('these columns are not in the source, and get their defaults', added.map(keyOf));
  job.warnOf(
    'these columns have another type in the target, and the import fails if a value changes',
    pairs.flatMap(({ key, from, to }) =>
      from.type === to?.type ? [] : `${key} (${from.type} to ${to?.type})`,
    ),
  );

  const byColumn = new Map(pairs.map(({ from, to }) => [from.sequence, to?.sequence]));
  const unnamed = await lacking(sequences, 'S');
  const matched = sequences.flatMap((from) => {
    const to = byColumn.get(from) ?? (unnamed.includes(from) ? null : from);
    return to === null ? [] : [{ from, to }];
  });
  job.warnOf(
    'the target lacks these sequences',
    sequences.filter((name) => !matched.some(({ from }) => from === name)),
  );
  const advance = pairs.flatMap(({ from: { table, name }, to }) => {
    if (!to?.sequence || matched.some((pair) => pair.to === to.sequence)) return [];
    return `SELECT setval(${escapeLiteral(to.sequence)}, max(${name})::bigint) FROM ${table}
      HAVING max(${name}) >= (SELECT last_value FROM ${to.sequence})`;
  });
  return { sequences: matched, advance };
}

/** They have no table to go into, so they are created as in a full import. @returns whether there are any */
export async function checkLargeObjects(source: Connection, copy: Connection): Promise<boolean> {
  const any = 'SELECT FROM pg_largeobject_metadata';
  if (!(await source.exists(any))) return false;
  if (await copy.exists(any))
    throw new Error("both databases have large objects; remove the target's with lo_unlink");
  const roles = await source.column(
    `SELECT rolname FROM pg_roles WHERE rolname <> ALL ($1) AND oid IN (SELECT lomowner FROM pg_largeobject_metadata
       UNION SELECT grantee FROM pg_largeobject_metadata, aclexplode(lomacl))`,
    [await copy.column('SELECT rolname FROM pg_roles')],
  );
  if (roles.length > 0)
    throw new Error(
      `large objects of the source need roles that the cluster lacks: ${roles.join(', ')}; create them`,
    );
  return true;
}
