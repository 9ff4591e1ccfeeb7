/** Translates indexes, unique constraints and primary keys. */
import { escapeLiteral, escapeIdentifier as quote } from 'pg';
import { indexClauses } from './clauses.ts';
import {
  type Definition,
  named,
  type Obstacle,
  objectName,
  qualified,
  type Translation,
} from './definition.ts';
import { attempt, parse } from './expression.ts';
import type { SqliteColumn, SqliteFile, SqliteTable } from './file.ts';
import { collated, truth } from './operands.ts';

interface Index {
  readonly name: string;
  readonly unique: number;
  /** `c`: CREATE INDEX; `u` and `pk`: a constraint. */
  readonly origin: string;
  readonly sql: string | null;
}

/** The limit of a B-tree entry, less its header. */
const MAX_ENTRY_BYTES = 2692;

export function namedIndexes(translation: Translation, table: SqliteTable): Definition[] {
  return indexesOf(translation, table, ({ origin }) => origin === 'c');
}

export function constraintIndexes(translation: Translation, table: SqliteTable): Definition[] {
  return indexesOf(translation, table, ({ origin }) => origin !== 'c');
}

function indexesOf(
  translation: Translation,
  table: SqliteTable,
  wanted: (index: Index) => boolean,
): Definition[] {
  return translation.file
    .all<Index>(
      `SELECT i.*, sql FROM pragma_index_list(?) i
         LEFT JOIN sqlite_schema s ON s.name = i.name AND type = 'index' ORDER BY seq DESC`,
      table.name,
    )
    .filter(wanted)
    .flatMap((index) => translateIndex(translation, table, index));
}

function translateIndex(
  { file, schema, selection }: Translation,
  table: SqliteTable,
  index: Index,
): Definition[] {
  const keys = file.all<{ name: string | null; desc: number; coll: string }>(
    'SELECT name, desc, upper(coll) AS coll FROM pragma_index_xinfo(?) WHERE key ORDER BY seqno',
    index.name,
  );
  const clauses = indexClauses(index.sql ?? '');
  const scope = { columns: table.columns, indexed: true };
  const columns = keys.map(({ name }) => (name === null ? undefined : named(table.columns, name)));
  const kind = index.unique ? 'unique index' : 'index';
  const create = (name: string | null, withCollations: boolean): string => {
    const list = keys.map(({ desc, coll }, at) => {
      const column = columns[at];
      const { sql, type } = column
        ? { sql: quote(column.target), type: column.type.name }
        : parse(clauses.keys[at] ?? [], scope);
      const key = withCollations && type === 'text' ? collated(sql, coll) : sql;
      return `(${key})${desc ? ' DESC' : ''}`;
    });
    const { predicate } = clauses;
    const where = predicate.length === 0 ? '' : `WHERE ${truth(parse(predicate, scope))}`;
    return `CREATE ${kind} ${name ?? ''} ON ${qualified(schema, table)} (${list.join()}) ${where}`;
  };
  const own = index.origin === 'c' ? objectName(index.name, selection) : null;
  const label =
    index.origin === 'c' ? quote(index.name) : `(${keys.map(({ name }) => name).join(', ')})`;
  const what = `${kind} ${label} on ${quote(table.name)}`;
  const definitions: Definition[] = [];
  // Foreign keys, ON CONFLICT and lookups need the plain index, whatever the collation.
  if (index.origin !== 'pk')
    definitions.push({
      what,
      sql: attempt(() => create(own, false)),
      obstacles: tooLong(table, columns),
    });
  if (index.unique && keys.some(({ coll }) => coll !== 'BINARY'))
    definitions.push({ what: `the collation of ${what}`, sql: attempt(() => create(null, true)) });
  return definitions;
}

function tooLong(
  { name }: SqliteTable,
  columns: readonly (SqliteColumn | undefined)[],
): Obstacle[] {
  const lengths = columns.flatMap((column) =>
    column !== undefined && /^(text|bytea)$/.test(column.type.name)
      ? `ifnull(length(CAST(${quote(column.name)} AS BLOB)), 0)`
      : [],
  );
  if (lengths.length === 0) return [];
  const outcome = `is imported only if PostgreSQL can compress its longest entries to ${MAX_ENTRY_BYTES} bytes`;
  return [{ table: name, condition: `${lengths.join(' + ')} > ${MAX_ENTRY_BYTES}`, outcome }];
}

export function keyColumns({ columns }: SqliteTable): SqliteColumn[] {
  return columns.filter(({ pk }) => pk > 0).sort((a, b) => a.pk - b.pk);
}

/** A key without an index is the rowid, which SQLite assigns. */
function isRowid(file: SqliteFile, table: string): boolean {
  return file.all("SELECT 1 FROM pragma_index_list(?) WHERE origin = 'pk'", table).length === 0;
}

export function primaryKey({ file, schema }: Translation, table: SqliteTable): Definition[] {
  const { name } = table;
  const key = keyColumns(table);
  if (key[0] === undefined) return [];
  const relation = qualified(schema, table);
  const list = key.map(({ target }) => quote(target)).join();
  const constraint = {
    what: `the primary key of ${quote(name)}`,
    sql: `ALTER TABLE ${relation} ADD PRIMARY KEY (${list})`,
  };
  if (!isRowid(file, name)) {
    const condition = key.map((column) => `${quote(column.name)} IS NULL`).join(' OR ');
    const nulls = { table: name, condition, outcome: 'is not imported (it contains NULL)' };
    return [{ ...constraint, obstacles: [nulls, ...tooLong(table, key)] }];
  }
  // SQLite ignores a default of the rowid.
  const sql = `ALTER TABLE ${relation} ALTER ${list} DROP DEFAULT;
    ALTER TABLE ${relation} ALTER ${list} ADD GENERATED BY DEFAULT AS IDENTITY;
    SELECT setval(pg_get_serial_sequence(${escapeLiteral(relation)}, ${escapeLiteral(key[0].target)}), highest)
      FROM (SELECT greatest(max(${list}), ${file.counter(name)}) AS highest FROM ${relation}) t
     WHERE highest > 0`;
  return [constraint, { what: `the automatic numbering of ${quote(name)}`, sql }];
}
