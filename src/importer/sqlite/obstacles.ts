/** Rows that SQLite has accepted, and for which PostgreSQL would reject a constraint or an index. */
import { hash } from 'node:crypto';
import { DatabaseSync } from 'node:sqlite';
import { escapeIdentifier as quote } from 'pg';
import type { SqliteColumn, SqliteFile, SqliteTable } from './file.ts';

export interface Obstacle {
  /** Follows the `what` of a definition. */
  readonly outcome: string;
  isIn(file: SqliteFile): Promise<boolean>;
}

/** The limit of a B-tree entry, less its header. */
const MAX_ENTRY_BYTES = 2692;

/** @param condition an SQLite expression */
export function rowsWith({ name }: SqliteTable, condition: string, outcome: string): Obstacle {
  return { outcome, isIn: (file) => file.some(name, condition) };
}

export function longEntries(table: SqliteTable, key: readonly SqliteColumn[]): Obstacle[] {
  const lengths = key
    .filter(({ type }) => type.name === 'text' || type.name === 'bytea')
    .map(({ name }) => `ifnull(length(CAST(${quote(name)} AS BLOB)), 0)`);
  if (lengths.length === 0) return [];
  const outcome = `is imported only if PostgreSQL can compress its longest entries to ${MAX_ENTRY_BYTES} bytes`;
  return [rowsWith(table, `${lengths.join(' + ')} > ${MAX_ENTRY_BYTES}`, outcome)];
}

/** Whether different SQLite values can become one, as a UUID in upper and in lower case does. */
function mayMerge({ type, declared }: SqliteColumn): boolean {
  if (type.name === 'text') return !/CHAR|CLOB|TEXT/i.test(declared);
  return !/^(bigint|numeric|double precision|date)$/.test(type.name);
}

/** @param predicate the SQLite expression that selects the rows of a partial index */
export function mergedKeys(
  table: SqliteTable,
  key: readonly SqliteColumn[],
  predicate: string,
): Obstacle[] {
  if (!key.some(mayMerge)) return [];
  const isIn = async (file: SqliteFile): Promise<boolean> => {
    // Without a name, SQLite uses a temporary file once its cache is full.
    using seen = new DatabaseSync('');
    seen.exec('CREATE TABLE keys (hash PRIMARY KEY) WITHOUT ROWID; BEGIN');
    const add = seen.prepare('INSERT OR IGNORE INTO keys VALUES (?)');
    const expressions = [`(${predicate}) IS TRUE`, ...key.map(({ name }) => quote(name))];
    let found = false;
    await file.scan(table.name, expressions, ([selected, ...values]) => {
      if (found || !selected || values.includes(null)) return;
      const converted = key.map(({ type }, at) => type.compared(values[at] ?? ''));
      found = add.run(hash('sha256', JSON.stringify(converted), 'buffer')).changes === 0;
    });
    return found;
  };
  return [{ outcome: 'is not imported (some of its values are equal in the new types)', isIn }];
}
