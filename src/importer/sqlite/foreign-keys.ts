/** Translates foreign keys, and gives their columns types that PostgreSQL can compare. */
import { escapeIdentifier as quote } from 'pg';
import { type Definition, named, qualified, type Translation } from './definition.ts';
import type { SqliteColumn, SqliteFile, SqliteTable } from './file.ts';
import { keyColumns } from './indexes.ts';
import { rowsWith } from './obstacles.ts';

interface ForeignKey {
  readonly what: string;
  /** Undefined if the table or one of its columns is missing or excluded. */
  readonly parent: SqliteTable | undefined;
  readonly pairs: readonly { readonly own: SqliteColumn; readonly theirs: SqliteColumn }[];
  readonly options: string;
}

function keysOf(
  file: SqliteFile,
  tables: readonly SqliteTable[],
  table: SqliteTable,
): ForeignKey[] {
  type Part = Record<'table' | 'from' | 'on_update' | 'on_delete', string> & {
    id: number;
    seq: number;
    to: string | null;
  };
  const all = file.all<Part>(
    'SELECT * FROM pragma_foreign_key_list(?) ORDER BY id DESC, seq',
    table.name,
  );
  return all
    .filter(({ seq }) => seq === 0)
    .map(({ id, table: parentName, on_update, on_delete }) => {
      const parts = all.filter((part) => part.id === id);
      const parent = named(tables, parentName);
      const pairs = parts.flatMap(({ from, to, seq }) => {
        const own = named(table.columns, from);
        const theirs =
          parent && (to === null ? keyColumns(parent)[seq] : named(parent.columns, to));
        return own && theirs ? [{ own, theirs }] : [];
      });
      return {
        what: `the foreign key on ${quote(table.name)} (${parts.map(({ from }) => quote(from)).join()})`,
        parent: pairs.length === parts.length ? parent : undefined,
        pairs,
        options: `ON UPDATE ${on_update} ON DELETE ${on_delete} ${table.clauses.deferrals[id] ?? ''}`,
      };
    });
}

/** A referencing column gets the type of the referenced one if that type holds its values. */
export async function withKeyTypes(
  file: SqliteFile,
  tables: readonly SqliteTable[],
): Promise<SqliteTable[]> {
  const adjusted: SqliteTable[] = [];
  for (const table of tables) {
    const columns = [...table.columns];
    for (const { own, theirs } of keysOf(file, tables, table).flatMap(({ pairs }) => pairs)) {
      const { type } = theirs;
      if (own.type.name === type.name) continue;
      let fits = true;
      await file.scan(table.name, [quote(own.name)], ([value = null]) => {
        fits &&= value === null || type.holds(value);
      });
      if (fits) columns[table.columns.indexOf(own)] = { ...own, type };
    }
    adjusted.push({ ...table, columns });
  }
  return adjusted;
}

export function foreignKeys(
  { file, tables, schema }: Translation,
  table: SqliteTable,
): Definition[] {
  return keysOf(file, tables, table).map(({ what, parent, pairs, options }) => {
    if (parent === undefined)
      return { what: `${what}, whose referenced key is missing or excluded,`, sql: null };
    const list = (side: 'own' | 'theirs'): string =>
      pairs.map((pair) => quote(pair[side].target)).join();
    const child = (column: SqliteColumn): string => `${quote(table.name)}.${quote(column.name)}`;
    const present = pairs.map(({ own }) => `${child(own)} IS NOT NULL`);
    // The first comparison can use the parent's index; the second is the one that PostgreSQL makes.
    const equal = pairs.map(({ own, theirs }) => {
      const match = `" parent".${quote(theirs.name)} = +${child(own)}`;
      return `${match} AND ${match} COLLATE BINARY`;
    });
    const condition = `${present.join(' AND ')}
      AND NOT EXISTS (SELECT 1 FROM ${quote(parent.name)} AS " parent" WHERE ${equal.join(' AND ')})`;
    const outcome = `is not imported (some rows refer to no row of ${quote(parent.name)})`;
    return {
      what,
      sql: `ALTER TABLE ${qualified(schema, table)} ADD FOREIGN KEY (${list('own')})
        REFERENCES ${qualified(schema, parent)} (${list('theirs')}) ${options}`,
      obstacles: [rowsWith(table, condition, outcome)],
    };
  });
}
