import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../../src/base/files.ts';
import { SqliteFile } from '../../src/importer/sqlite/file.ts';

const { signal } = new AbortController();

async function typeOf(column: string, values: string, afterOpening = '') {
  await using scratch = await temporaryFolder('tenure-import-');
  const path = join(scratch.path, 'source.sqlite');
  const db = new DatabaseSync(path);
  db.exec(
    `PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; CREATE TABLE t (${column}); INSERT INTO t VALUES ${values}`,
  );
  const file = new SqliteFile(path, signal);
  db.exec(afterOpening);
  db.close();
  return (await file.tables().finally(() => file.close()))[0]?.columns[0]?.type.name;
}

it.each([
  ['INT', '(1), (1.5)', 'numeric'],
  ['BOOLEAN', '(1), (2)', 'bigint'],
  ['DATE', "('2024-02-29'), (NULL)", 'date'],
  ['DATE', "('2023-02-29')", 'text'],
  ['DATETIME', '(1700000000)', 'bigint'],
  ['DATETIME', "('2024-01-01 10:00:00.1234567')", 'text'],
  ['NUMERIC', '(1e-30), (1)', 'double precision'],
  ['NUMERIC', '(1e-30), (9007199254740993)', 'text'],
  ['TEXT', "('a'), (x'ff')", 'bytea'],
  ['TEXT', '(char(0xfffd))', 'text'],
  ['', '(1)', 'bigint'],
  ['BLOB SUB_TYPE TEXT', "('a')", 'text'],
  ['BLOB SUB_TYPE TEXT', '(NULL)', 'text'],
  ['uuid', "('{0f8fad5b-d9cb-469f-a165-70867728950e}')", 'uuid'],
  ['uuid', "('{0f8fad5b-d9cb-469f-a165-70867728950e')", 'text'],
  ['json', "('[1]'), ('2.5')", 'json'],
  ['json', "('')", 'text'],
  ['time', "('09:30:00.25')", 'time'],
  ['time', "('25:00')", 'text'],
  ['boolean', "('t'), ('FALSE'), (1)", 'boolean'],
  ['STRING', "('12')", 'text'],
  ['UNSIGNED', '(12)', 'bigint'],
])('a column declared %j with %s becomes %s', async (declared, values, type) => {
  expect(await typeOf(`c ${declared}`, values)).toBe(type);
});

it('does not see later writes', async () => {
  expect(await typeOf('c INT', '(1)', "INSERT INTO t VALUES ('text')")).toBe('bigint');
});

it.each([
  ['c TEXT', "(CAST(x'610062' AS TEXT))", 'column "c" has text with a NUL'],
  ['c TEXT', "(CAST(x'61e9' AS TEXT))", 'column "c" has text with invalid UTF-8'],
  ['é'.repeat(32), '(1)', 'names of 1 to 63 bytes'],
])('refuses %s with %s', async (column, values, message) => {
  await expect(typeOf(column, values)).rejects.toThrow(message);
});

it.each([
  [import.meta.filename, 'file is not a database'],
  [import.meta.dirname, 'not a regular file'],
  [`${import.meta.filename}.missing`, 'no such file'],
])('refuses a path that is no database (%#)', (path, message) => {
  expect(() => new SqliteFile(path, signal)).toThrow(message);
});
