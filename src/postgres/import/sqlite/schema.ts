/**
 * Translates the constraints, defaults and indexes of an SQLite file. SQL text from the file is never
 * run on the target: it is another dialect, and would run as a superuser.
 */
import { escapeLiteral, escapeIdentifier as quote } from 'pg';
import type { SqliteColumn, SqliteFile, SqliteTable } from './file.ts';
import { candidateTypes } from './types.ts';

export interface Definition {
  /** Completes "… is not imported". */
  readonly what: string;
  /** Null: it cannot be translated. */
  readonly sql: string | null;
}

const QUOTED_OR_COMMENT = /'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|--.*|\/\*[\s\S]*?\*\//g;
const UNTRANSLATED_CLAUSES = /\b(CHECK|COLLATE|DEFERRABLE|ON\s+CONFLICT|VIRTUAL\s+TABLE)\b/gi;

export function qualified(table: string): string {
  return `public.${quote(table)}`;
}

/** In the order of creation. Named indexes come first, so that generated names cannot take theirs. */
export function definitionsOf(file: SqliteFile, tables: readonly SqliteTable[]): Definition[] {
  return [
    ...[indexes, columnDefinitions, primaryKey, foreignKeys].flatMap((translate) =>
      tables.flatMap((table) => translate(file, table)),
    ),
    ...untranslated(file),
  ];
}

export function typeWarnings({ name: table, columns }: SqliteTable): string[] {
  return columns
    .filter(
      ({ declared, type }) => declared !== '' && type.name !== candidateTypes(declared)[0]?.name,
    )
    .map(
      ({ name, declared, type }) =>
        `column ${quote(table)}.${quote(name)} is declared ${declared}, but its values need type ${type.name}`,
    );
}

function indexes(file: SqliteFile, { name: table }: SqliteTable): Definition[] {
  type Index = { name: string; unique: number; origin: string; partial: number };
  return file
    .all<Index>("SELECT * FROM pragma_index_list(?) WHERE origin <> 'pk'", table)
    .map((index) => {
      const keys = file.all<{ name: string | null; desc: number }>(
        'SELECT * FROM pragma_index_xinfo(?) WHERE key ORDER BY seqno',
        index.name,
      );
      const kind = index.unique ? 'unique index' : 'index';
      const what = `${kind} ${quote(index.name)} on ${quote(table)}`;
      if (index.partial || keys.some(({ name }) => name === null)) return { what, sql: null };
      const columns = keys.map(({ name, desc }) => `${quote(String(name))}${desc ? ' DESC' : ''}`);
      const name = index.origin === 'c' ? quote(index.name) : '';
      return { what, sql: `CREATE ${kind} ${name} ON ${qualified(table)} (${columns.join()})` };
    });
}

function columnDefinitions(_file: SqliteFile, table: SqliteTable): Definition[] {
  return table.columns.flatMap((column) => {
    const name = `${quote(table.name)}.${quote(column.name)}`;
    const alter = `ALTER TABLE ${qualified(table.name)} ALTER ${quote(column.name)}`;
    const definitions: Definition[] = [];
    if (column.required)
      definitions.push({ what: `NOT NULL of ${name}`, sql: `${alter} SET NOT NULL` });
    if (column.generated)
      definitions.push({ what: `the expression that generates ${name}`, sql: null });
    if (column.defaultSql !== null) {
      const value = defaultOf(column.defaultSql, column);
      definitions.push({
        what: `the default of ${name}`,
        sql: value && `${alter} SET DEFAULT ${value}`,
      });
    }
    return definitions;
  });
}

function defaultOf(sql: string, { type }: SqliteColumn): string | null {
  if (/^NULL$/i.test(sql)) return 'NULL';
  if (/^(TRUE|FALSE)$/i.test(sql)) return /^T/i.test(sql) ? "'1'" : "'0'";
  if (/^[-+]?[\d.]+(e[-+]?\d+)?$/i.test(sql)) return escapeLiteral(sql);
  if (/^'([^']|'')*'$/.test(sql)) return escapeLiteral(sql.slice(1, -1).replaceAll("''", "'"));
  if (/^x'[\da-f]*'$/i.test(sql) && type.name === 'bytea')
    return escapeLiteral(`\\x${sql.slice(2, -1)}`);
  const utc = "(now() AT TIME ZONE 'UTC')";
  if (/^(CURRENT_DATE|date\('now'\))$/i.test(sql)) return `${utc}::date`;
  if (!/^(CURRENT_TIMESTAMP|datetime\('now'\))$/i.test(sql)) return null;
  return type.name === 'text' ? `to_char(${utc}, 'YYYY-MM-DD HH24:MI:SS')` : 'now()';
}

function primaryKey(file: SqliteFile, { name, columns }: SqliteTable): Definition[] {
  const key = columns.filter(({ pk }) => pk > 0).sort((a, b) => a.pk - b.pk);
  if (key[0] === undefined) return [];
  const table = qualified(name);
  const list = key.map((column) => quote(column.name)).join();
  const constraint = {
    what: `the primary key of ${quote(name)}`,
    sql: `ALTER TABLE ${table} ADD PRIMARY KEY (${list})`,
  };
  // A key without an index is the rowid, which SQLite assigns.
  if (file.all("SELECT 1 FROM pragma_index_list(?) WHERE origin = 'pk'", name).length > 0)
    return [constraint];
  const [counter] =
    file.all("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").length > 0
      ? file.all<{ seq: string }>(
          'SELECT CAST(seq AS TEXT) AS seq FROM sqlite_sequence WHERE name = ?',
          name,
        )
      : [];
  const sql = `ALTER TABLE ${table} ALTER ${list} ADD GENERATED BY DEFAULT AS IDENTITY;
    SELECT setval(pg_get_serial_sequence(${escapeLiteral(table)}, ${escapeLiteral(key[0].name)}), highest)
      FROM (SELECT greatest(max(${list}), ${escapeLiteral(counter?.seq ?? '0')}) AS highest FROM ${table}) t
     WHERE highest > 0`;
  return [constraint, { what: `the automatic numbering of ${quote(name)}`, sql }];
}

function foreignKeys(file: SqliteFile, { name }: SqliteTable): Definition[] {
  // A reference may spell the names in another case than their definitions do.
  const keys = file.all<
    Record<'parent' | 'own' | 'on_update' | 'on_delete', string> & { theirs: string | null }
  >(
    `SELECT parent, on_update, on_delete, group_concat(format('"%w"', "from") ORDER BY seq) AS own,
            group_concat(iif(other IS NULL, NULL, format('"%w"', other)) ORDER BY seq) AS theirs
       FROM (SELECT *,
          coalesce((SELECT name FROM sqlite_schema WHERE type = 'table' AND name = k."table" COLLATE NOCASE), "table") AS parent,
          coalesce((SELECT name FROM pragma_table_xinfo(k."table") WHERE name = k."to" COLLATE NOCASE), "to") AS other
         FROM pragma_foreign_key_list(?) k)
      GROUP BY id`,
    name,
  );
  return keys.map(({ parent, own, theirs, on_update, on_delete }) => ({
    what: `the foreign key on ${quote(name)} (${own})`,
    sql: `ALTER TABLE ${qualified(name)} ADD FOREIGN KEY (${own})
      REFERENCES ${qualified(parent)} ${theirs === null ? '' : `(${theirs})`} ON UPDATE ${on_update} ON DELETE ${on_delete}`,
  }));
}

function untranslated(file: SqliteFile): Definition[] {
  return file
    .all<Record<'type' | 'name' | 'sql', string>>(
      'SELECT type, name, sql FROM sqlite_schema WHERE sql IS NOT NULL',
    )
    .flatMap(({ type, name, sql }) => {
      const object = `${type} ${quote(name)}`;
      if (type === 'view' || type === 'trigger') return [object];
      const clauses = sql.replace(QUOTED_OR_COMMENT, ' ').toUpperCase().match(UNTRANSLATED_CLAUSES);
      return [...new Set(clauses)].map((clause) => `the ${clause} clause of ${object}`);
    })
    .map((what) => ({ what, sql: null }));
}
