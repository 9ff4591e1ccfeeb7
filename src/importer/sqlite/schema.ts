/**
 * Creates the schema of an SQLite file in PostgreSQL. SQL text from the file is never run on the
 * target: it is another dialect, and would run as a superuser.
 */
import { escapeIdentifier as quote } from 'pg';
import { messageOf } from '../../base/errors.ts';
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import { checks, columnDefinitions, generationsOf } from './columns.ts';
import { type Definition, qualified, type Translation } from './definition.ts';
import type { SqliteFile, SqliteTable } from './file.ts';
import { foreignKeys } from './foreign-keys.ts';
import { constraintIndexes, namedIndexes, primaryKey } from './indexes.ts';
import { stagingName } from './pgloader.ts';

/** In the order of creation. Named indexes come first, so that generated names cannot take theirs. */
function definitionsOf(translation: Translation): Definition[] {
  return [
    namedIndexes,
    columnDefinitions,
    primaryKey,
    constraintIndexes,
    checks,
    foreignKeys,
  ].flatMap((translate) => translation.tables.flatMap((table) => translate(translation, table)));
}

/** With the plain names that pgloader needs. */
export function createTable(schema: string, table: SqliteTable, index: number): string {
  const generations = generationsOf(table, stagingName);
  const list = table.columns.map(({ type }, at) => {
    const generated = generations[at] ? ` GENERATED ALWAYS AS (${generations[at]}) STORED` : '';
    return `${stagingName(at)} ${type.name}${generated}`;
  });
  return `CREATE TABLE ${schema}.${stagingName(index)} (${list.join()})`;
}

export function restoreNames(
  schema: string,
  { target, columns }: SqliteTable,
  index: number,
): string {
  return [
    ...columns.map((column, at) => `RENAME ${stagingName(at)} TO ${quote(column.target)}`),
    `RENAME TO ${quote(target)}`,
  ]
    .map((change) => `ALTER TABLE ${schema}.${stagingName(index)} ${change}`)
    .join(';');
}

/**
 * Builds the schema from empty temporary tables, and warns of every part that is left out.
 * @returns the definitions that PostgreSQL accepts, for the schema `public`
 */
export async function rehearse(
  job: Job,
  scratch: Connection,
  source: Omit<Translation, 'schema'>,
): Promise<Definition[]> {
  const schema = 'pg_temp';
  // Otherwise a table named "date" would hide the type.
  await scratch.query('SET search_path = pg_catalog, pg_temp');
  for (const [index, table] of source.tables.entries()) {
    const rejection = await scratch.rejection(
      `${createTable(schema, table, index)}; ${restoreNames(schema, table, index)}`,
    );
    if (rejection !== null)
      throw new Error(
        `cannot import table ${quote(table.name)} (${rejection}); change it or use --exclude-table`,
      );
  }
  const accepted = await define(job, scratch, definitionsOf({ ...source, schema }));
  // One at a time: the end of the session would need a lock on all of them at once.
  for (const table of source.tables)
    await scratch.query(`DROP TABLE ${qualified(schema, table)} CASCADE`);
  return definitionsOf({ ...source, schema: 'public' }).filter((_, at) => accepted[at]);
}

/**
 * SQLite enforces less than PostgreSQL, so the rows may violate a constraint. They are kept without it.
 * @returns for each definition, whether it was created
 */
export async function define(
  job: Job,
  connection: Connection,
  definitions: readonly Definition[],
): Promise<boolean[]> {
  const created: boolean[] = [];
  for (const { what, sql } of definitions) {
    const rejection = sql === null ? null : await connection.rejection(sql);
    if (sql === null) job.warn(`${what} is not imported`);
    if (rejection !== null) job.warn(`${what} is not imported (${rejection})`);
    created.push(sql !== null && rejection === null);
  }
  return created;
}

/** Lets a dry run name the definitions that `define` would lose to the rows. */
export async function findObstacles(
  job: Job,
  file: SqliteFile,
  definitions: readonly Definition[],
): Promise<void> {
  for (const { what, obstacles = [] } of definitions)
    for (const { isIn, outcome } of obstacles) {
      try {
        if (await isIn(file)) job.warn(`${what} ${outcome}`);
      } catch (error) {
        job.signal.throwIfAborted();
        job.warn(`${what} could not be checked against the rows (${messageOf(error)})`);
      }
    }
}
