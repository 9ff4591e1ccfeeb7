/** The import of an SQLite file. */

import { escapeIdentifier as quote } from 'pg';
import { temporaryFolder } from '../../base/files.ts';
import { type Comparison, compare, digestOf } from '../compare.ts';
import type { Connection } from '../connection.ts';
import type { Job } from '../job.ts';
import type { ImportRequest } from '../request.ts';
import { beginSnapshot } from '../tables.ts';
import type { Target } from '../target.ts';
import { fillTables } from './data-only.ts';
import { type Definition, qualified } from './definition.ts';
import { SqliteFile, type SqliteTable } from './file.ts';
import { withKeyTypes } from './foreign-keys.ts';
import { checkPgloader, load, type StagedTable, stage, stagingName } from './pgloader.ts';
import { createTable, define, findObstacles, rehearse, restoreNames } from './schema.ts';
import { nameWarnings, schemaWarnings } from './warnings.ts';

export async function importSqlite(
  job: Job,
  request: ImportRequest,
  target: Target,
): Promise<void> {
  job.say(
    'Times without a zone are read as UTC. Unlike SQLite, PostgreSQL matches LIKE by case, sorts text by locale and NULL last, and always enforces foreign keys',
  );
  if (request.dataOnly)
    return await reading(job, request, (file, tables) =>
      fillTables(job, request, target, file, tables),
    );
  const { owner } = request;
  if (
    owner !== undefined &&
    !(await target.admin.exists('SELECT FROM pg_roles WHERE rolname = $1', [owner]))
  )
    throw new Error(`role ${quote(owner)} does not exist in the cluster; create it first`);
  await checkPgloader(job, target.admin.endpoint);
  await using scratch = await temporaryFolder('tenure-import-');
  const staged = await reading(job, request, (file, tables) =>
    prepare(job, request, target, { file, found: tables, directory: scratch.path }),
  );
  if (staged !== null) await create(job, owner, target, staged);
}

async function reading<T>(
  job: Job,
  request: ImportRequest,
  work: (file: SqliteFile, tables: SqliteTable[]) => Promise<T>,
): Promise<T> {
  const file = new SqliteFile(request.source, job.signal);
  try {
    const tables = await job.step(
      `Reading ${request.source}`,
      () => file.tables(request),
      () => file.position,
    );
    return await work(file, tables);
  } finally {
    file.close();
  }
}

interface Staged {
  readonly tables: readonly StagedTable[];
  readonly definitions: readonly Definition[];
  readonly directory: string;
}

/** @returns null after a dry run */
async function prepare(
  job: Job,
  request: ImportRequest,
  { admin }: Target,
  { file, found, directory }: { file: SqliteFile; found: SqliteTable[]; directory: string },
): Promise<Staged | null> {
  const position = (): string => file.position;
  const tables = await withKeyTypes(file, found);
  for (const warning of [...schemaWarnings(file, tables), ...(await nameWarnings(admin, tables))])
    job.warn(warning);
  const scratch = await job.connect(admin.endpoint);
  const definitions = await job.step('Trying the schema on temporary tables', () =>
    rehearse(job, scratch, { file, tables, selection: request }),
  );
  scratch.close();
  if (request.dryRun) {
    const check = (): Promise<void> => findObstacles(job, file, definitions);
    await job.step('Checking the rows against the constraints', check, position);
    return null;
  }
  const staging = (): Promise<StagedTable[]> => stage(file, tables, directory);
  const title = `Staging rows in ${directory}`;
  return { tables: await job.step(title, staging, position), definitions, directory };
}

async function create(
  job: Job,
  owner: string | undefined,
  target: Target,
  { tables, definitions, directory }: Staged,
): Promise<void> {
  await target.begin(
    `ENCODING 'UTF8'${owner === undefined ? '' : ` OWNER ${quote(owner)}`}`,
    tables.flatMap((table, index) => [`public.${table.target}`, `public.${stagingName(index)}`]),
  );
  const copy = await target.connect();
  for (const [index, table] of tables.entries())
    await copy.query(createTable('public', table, index));
  await job.step(
    'Loading with pgloader',
    () => load(job, copy.endpoint, tables, directory),
    () => target.written(),
  );
  const role =
    owner ??
    (await copy.value(
      'SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = current_database()',
    ));
  for (const [index, table] of tables.entries())
    await copy.query(`${restoreNames('public', table, index)};
      ALTER TABLE ${qualified('public', table)} OWNER TO ${quote(role)}`);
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
}

/** PostgreSQL and JSON.stringify write an array of strings identically. */
function comparisonOf(copy: Connection, table: StagedTable): Comparison {
  const values = table.columns.map(({ type, target }) => type.comparedSql(quote(target)));
  const row = `convert_to(to_json(ARRAY[${values.join()}])::text, 'UTF8')`;
  return {
    name: quote(table.target),
    source: () => table.digest,
    target: () => digestOf(copy, row, qualified('public', table)),
  };
}
