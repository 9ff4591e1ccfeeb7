/**
 * The import of a PostgreSQL database. Both methods dump one snapshot and compare the copy with it.
 * The logical method takes that snapshot from a replication slot, and then applies the later changes.
 */
import type { ImportRequest } from '../../core/model/import.ts';
import { checkSource } from './checks.ts';
import { compareDatabases } from './compare.ts';
import type { Endpoint } from './connection.ts';
import { contentsOf } from './contents.ts';
import { dumpAndRestore, findDumpTools } from './dump.ts';
import { copyGlobals, localeOptions } from './globals.ts';
import type { Job } from './job.ts';
import { checkLogical } from './logical/checks.ts';
import { cutOver } from './logical/cutover.ts';
import { Replication } from './logical/replication.ts';
import { unreplicatedState } from './logical/unreplicated.ts';
import { beginSnapshot, listTables } from './tables.ts';
import type { Target } from './target.ts';

export async function importPostgres(
  job: Job,
  request: ImportRequest,
  from: Endpoint,
  target: Target,
): Promise<void> {
  const logical = request.method === 'logical';
  const source = await job.connect({ ...from, applicationName: target.importName });
  await checkSource(job, source, target);
  const version = await target.admin.majorVersion();
  const tools = await findDumpTools(job, request.binDir ?? '', version);
  // Read before the list of tables, so that a table created in between counts as a change.
  const baseline = logical ? await unreplicatedState(source) : null;
  const tables = await listTables(source);
  if (logical) await checkLogical(job, source, target, tables);
  if (request.dryRun) return;

  const locale = await localeOptions(source, from.database);
  const provider =
    version >= 15 && !locale.includes('LOCALE_PROVIDER') ? ' LOCALE_PROVIDER libc' : '';
  const connectionLimit = Number(
    await source.value('SELECT datconnlimit FROM pg_database WHERE datname = current_database()'),
  );
  await target.begin(
    locale + provider,
    await contentsOf(source),
    logical ? from.database : undefined,
  );
  await copyGlobals(job, source, target);
  const copy = await target.connect();
  const replication = new Replication(job, source, copy, target.importName);
  const snapshot = logical
    ? await replication.publish(tables)
    : await beginSnapshot(source, tables);
  await job.step(
    'Copying schema and data',
    () => dumpAndRestore(job, tools, source.endpoint, copy.endpoint, snapshot),
    () => target.written(),
  );
  await job.step('Analyzing tables', () => copy.query('ANALYZE'));
  const dumped = await listTables(source);
  await beginSnapshot(copy, dumped);
  await compareDatabases(job, source, copy, dumped);
  await Promise.all([source.query('COMMIT'), copy.query('COMMIT')]);

  if (baseline === null) return await target.finish(connectionLimit);
  await replication.subscribe();
  const { cutoverTimeoutMs: timeoutMs } = request;
  await cutOver(job, {
    source,
    copy,
    target,
    replication,
    tables,
    baseline,
    connectionLimit,
    timeoutMs,
  });
  await compareDatabases(job, source, copy, tables);
}
