/** The import of an SQLite file. */
import { escapeIdentifier as quote } from 'pg';
import type { ImportRequest } from '../../../core/model/import.ts';
import { type Comparison, compare, digestOf } from '../compare.ts';
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import { withScratch } from '../scratch.ts';
import { beginSnapshot } from '../tables.ts';
import type { Target } from '../target.ts';
import { SqliteFile, type SqliteTable } from './file.ts';
import { checkPgloader, load, type StagedTable, stage, stagingName } from './pgloader.ts';
import { type Definition, definitionsOf, qualified, typeWarnings } from './schema.ts';

export async function importSqlite(
  job: Job,
  request: ImportRequest,
  target: Target,
): Promise<void> {
  const { owner } = request;
  if (
    owner !== undefined &&
    !(await target.admin.exists('SELECT FROM pg_roles WHERE rolname = $1', [owner]))
  )
    throw new Error(`role ${quote(owner)} does not exist in the cluster; create it first`);
  await checkPgloader(job, target.admin.endpoint);
  await withScratch(async (directory) => {
    const { tables, definitions } = await read(job, request, directory);
    if (request.dryRun) return;
    const contents = tables.flatMap(({ name }, index) => [
      `public.${name}`,
      `public.${stagingName(index)}`,
    ]);
    await target.begin(
      `ENCODING 'UTF8'${owner === undefined ? '' : ` OWNER ${quote(owner)}`}`,
      contents,
    );
    const copy = await target.connect();
    for (const [index, { columns }] of tables.entries()) {
      const list = columns.map(({ type }, at) => `${stagingName(at)} ${type.name}`);
      await copy.query(`CREATE TABLE public.${stagingName(index)} (${list.join()})`);
    }
    await job.step(
      'Loading with pgloader',
      () => load(job, copy.endpoint, tables, directory),
      () => target.written(),
    );
    await restoreNames(copy, tables, owner);
    await job.step(
      'Creating indexes and constraints',
      () => define(job, copy, definitions),
      () => target.written(),
    );
    await job.step('Analyzing tables', () => copy.query('ANALYZE'));
    await beginSnapshot(copy, []);
    await compare(
      job,
      tables.map((table) => comparisonOf(copy, table)),
    );
    await target.finish();
  });
}

async function read(
  job: Job,
  { source, dryRun }: ImportRequest,
  directory: string,
): Promise<{ tables: StagedTable[]; definitions: Definition[] }> {
  const file = new SqliteFile(source, job.signal);
  const position = (): string => file.position;
  try {
    const found = await job.step(
      `Choosing column types for ${source}`,
      () => file.tables(),
      position,
    );
    for (const warning of found.flatMap(typeWarnings)) job.warn(warning);
    const definitions = definitionsOf(file, found);
    for (const { what, sql } of definitions) if (sql === null) job.warn(`${what} is not imported`);
    const tables = dryRun
      ? []
      : await job.step(
          `Staging rows in ${directory}`,
          () => stage(file, found, directory),
          position,
        );
    return { tables, definitions };
  } finally {
    file.close();
  }
}

async function restoreNames(
  copy: Connection,
  tables: readonly SqliteTable[],
  owner: string | undefined,
): Promise<void> {
  const role =
    owner ??
    (await copy.value(
      'SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = current_database()',
    ));
  for (const [index, { name, columns }] of tables.entries()) {
    const changes = [
      ...columns.map((column, at) => `RENAME ${stagingName(at)} TO ${quote(column.name)}`),
      `OWNER TO ${quote(role)}`,
      `RENAME TO ${quote(name)}`,
    ];
    await copy.query(
      changes.map((change) => `ALTER TABLE public.${stagingName(index)} ${change}`).join(';'),
    );
  }
}

/** SQLite enforces less than PostgreSQL, so the rows may violate a constraint. They are kept without it. */
async function define(
  job: Job,
  copy: Connection,
  definitions: readonly Definition[],
): Promise<void> {
  for (const { what, sql } of definitions) {
    const rejection = sql === null ? null : await copy.rejection(sql);
    if (rejection !== null) job.warn(`${what} is not imported (${rejection})`);
  }
}

/** PostgreSQL and JSON.stringify write an array of strings identically. */
function comparisonOf(copy: Connection, { name, columns, digest }: StagedTable): Comparison {
  const values = columns.map((column) => column.type.comparedSql(quote(column.name)));
  return {
    name: quote(name),
    source: () => digest,
    target: () =>
      digestOf(copy, `convert_to(to_json(ARRAY[${values.join()}])::text, 'UTF8')`, qualified(name)),
  };
}
