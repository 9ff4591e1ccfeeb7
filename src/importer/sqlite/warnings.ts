/** Names what an application will miss in the schema that the import creates. */
import { escapeIdentifier as quote } from 'pg';
import type { Connection } from '../connection.ts';
import { named } from './definition.ts';
import type { SqliteColumn, SqliteFile, SqliteTable } from './file.ts';
import { fold } from './tokens.ts';
import { preferredTypes } from './types.ts';

/** Where frameworks record their migrations. Each of them declares other types on PostgreSQL. */
const MIGRATION_TABLES = [
  'django_migrations',
  'schema_migrations',
  'alembic_version',
  '_prisma_migrations',
  '__drizzle_migrations',
  '__EFMigrationsHistory',
  'knex_migrations',
  'SequelizeMeta',
  'flyway_schema_history',
  'doctrine_migration_versions',
  'migrations',
];
const EXAMPLES = 3;

export function schemaWarnings(file: SqliteFile, tables: readonly SqliteTable[]): string[] {
  const warnings = tables.flatMap((table) => [
    ...table.columns.flatMap((column) => columnWarnings(table, column)),
    ...tableWarnings(file, table),
  ]);
  for (const { type, name, tbl_name } of file.all<Record<'type' | 'name' | 'tbl_name', string>>(
    "SELECT type, name, tbl_name FROM sqlite_schema WHERE type IN ('view', 'trigger')",
  ))
    warnings.push(
      `${type} ${quote(name)}${type === 'trigger' ? ` on ${quote(tbl_name)}` : ''} is not imported`,
    );
  for (const pragma of ['user_version', 'application_id']) {
    const value = file.all<Record<string, number>>(`PRAGMA ${pragma}`)[0]?.[pragma];
    if (value !== 0) warnings.push(`PRAGMA ${pragma} = ${value} is not imported`);
  }
  const history = MIGRATION_TABLES.find((name) => named(tables, name) !== undefined);
  if (history !== undefined)
    warnings.push(
      `table ${quote(history)} shows that migrations made this schema. On PostgreSQL they declare other types, such as uuid and jsonb, without which the application's queries can fail: run them on an empty database, then import with --data-only --truncate`,
    );
  return warnings;
}

function columnWarnings(table: SqliteTable, column: SqliteColumn): string[] {
  const { declared, type, collation } = column;
  const subject = `column ${quote(table.name)}.${quote(column.name)}`;
  const expected = preferredTypes(declared)?.[0]?.name;
  const warnings: string[] = [];
  if (expected !== undefined && expected !== type.name)
    warnings.push(`${subject} is declared ${declared}, but its values need type ${type.name}`);
  else if (type.name === 'bytea' && column.hasScalars)
    warnings.push(`${subject} becomes bytea, although it holds text or numbers`);
  else if (expected === undefined && table.clauses.module === null)
    warnings.push(
      `${subject} ${/^(ANY)?$/i.test(declared) ? 'accepts any type' : `is declared ${declared}`} and becomes ${type.name}`,
    );
  if (collation !== undefined)
    warnings.push(
      `COLLATE ${collation} of ${subject} is not imported for queries, which will compare its values exactly${collation === 'NOCASE' ? '; the type citext ignores case' : ''}`,
    );
  return warnings;
}

function tableWarnings(file: SqliteFile, { name, columns, clauses }: SqliteTable): string[] {
  const subject = `table ${quote(name)}`;
  const warnings = [...clauses.conflictActions].map(
    (action) => `ON CONFLICT ${action} of ${subject} is not imported; a conflict will be an error`,
  );
  if (columns.some(({ pk, hasNulls }) => pk > 0 && hasNulls))
    warnings.push(`the primary key of ${subject} contains NULL and becomes a unique constraint`);
  if (clauses.module !== null) {
    const hidden = file
      .all<{ name: string }>('SELECT name FROM pragma_table_xinfo(?) WHERE hidden = 1', name)
      .map((column) => quote(column.name));
    warnings.push(
      `the module ${clauses.module} of virtual ${subject} is not imported; it becomes an ordinary table${hidden.length === 0 ? '' : ` without the hidden columns ${hidden.join(', ')}`}`,
    );
  } else if (columns.every(({ pk }) => pk === 0))
    warnings.push(`the rowid of ${subject}, which has no primary key, is not imported`);
  return warnings;
}

/** Names that SQLite finds without quotes and PostgreSQL does not. */
export async function nameWarnings(
  server: Connection,
  tables: readonly SqliteTable[],
): Promise<string[]> {
  const names = [
    ...new Set(
      [...tables, ...tables.flatMap(({ columns }) => columns)].map(({ target }) => target),
    ),
  ];
  const warnings: string[] = [];
  const mixed = names.filter((name) => fold(name) !== name).map(quote);
  if (mixed.length > 0)
    warnings.push(
      `queries must quote names with capital letters, such as ${mixed.slice(0, EXAMPLES).join(', ')}; if the application does not, use --lower-case-names`,
    );
  const reserved = await server.column(
    "SELECT word FROM pg_get_keywords() WHERE catcode IN ('R', 'T') AND word = ANY ($1)",
    [names],
  );
  if (reserved.length > 0)
    warnings.push(
      `queries must quote these names, which PostgreSQL reserves: ${reserved.map(quote).join(', ')}`,
    );
  return warnings;
}
