/**
 * The import of a PostgreSQL database. Both methods dump one snapshot and compare the copy with it.
 * The logical method takes that snapshot from a replication slot, and then applies the later changes.
 */

import { checkServer, requireReadable } from './checks.ts';
import { compareDatabases } from './compare.ts';
import type { Endpoint } from './connection.ts';
import { prepareRows } from './copy-rows.ts';
import { prepareWhole } from './copy-whole.ts';
import { findDumpTools } from './dump.ts';
import { resolveExclusions } from './exclusions.ts';
import type { Job } from './job.ts';
import { checkLogical } from './logical/checks.ts';
import { cutOver } from './logical/cutover.ts';
import { Replication } from './logical/replication.ts';
import { Reverse, reverseName } from './logical/reverse.ts';
import { unreplicatedState } from './logical/unreplicated.ts';
import { comparable } from './outbound.ts';
import type { ImportRequest } from './request.ts';
import { beginSnapshot, listTables, type Table } from './tables.ts';
import type { Target } from './target.ts';

export async function importPostgres(
  job: Job,
  request: ImportRequest,
  from: Endpoint,
  target: Target,
): Promise<void> {
  const logical = request.method === 'logical';
  const source = await job.connect({ ...from, applicationName: target.importName });
  await checkServer(job, source, target);
  const tools = await findDumpTools(job, request.binDir ?? '', await target.admin.majorVersion());
  // Read before the list of tables, so that a table created in between counts as a change.
  const baseline = logical ? await unreplicatedState(source) : null;
  const excluded = await resolveExclusions(source, request);
  await requireReadable(source, excluded);
  const listed = async (): Promise<Table[]> =>
    (await listTables(source, excluded.relations)).filter(
      ({ ofExtension }) => !(ofExtension && request.dataOnly),
    );
  const tables = await listed();
  if (logical) await checkLogical(job, source, target, tables, request.reversible === true);
  const reverse = request.reversible
    ? new Reverse(job, source, target, await reverseName(target))
    : null;
  const context = { job, request, source, target, tables, tools, excluded };
  const plan = await (request.dataOnly ? prepareRows(context) : prepareWhole(context));
  await reverse?.tryLogin();
  if (request.dryRun) return await plan.rehearse?.();

  const connectionLimit = Number(
    await source.value('SELECT datconnlimit FROM pg_database WHERE datname = current_database()'),
  );
  await plan.begin(logical ? from.database : undefined);
  const copy = await target.connect();
  const replication = new Replication(job, source, copy, target.importName);
  const snapshot = logical
    ? await replication.publish(tables)
    : await beginSnapshot(source, tables);
  await job.step(
    request.dataOnly ? 'Copying data' : 'Copying schema and data',
    () => plan.copy(copy, snapshot),
    () => target.written(),
  );
  await job.step('Analyzing tables', () => copy.query('ANALYZE'));
  await plan.refreshViews(copy);
  const dumped = await listed();
  await beginSnapshot(copy, dumped);
  await compareDatabases(job, source, copy, dumped.map(comparable));
  await Promise.all([source.query('COMMIT'), copy.query('COMMIT')]);

  if (baseline === null) return await target.finish(connectionLimit);
  await replication.subscribe();
  const { cutoverTimeoutMs: timeoutMs } = request;
  await cutOver(job, {
    source,
    copy,
    target,
    replication,
    reverse,
    plan,
    tables,
    excluded: excluded.relations,
    baseline,
    connectionLimit,
    timeoutMs,
  });
  try {
    await compareDatabases(job, source, copy, tables.map(comparable));
  } finally {
    // Not before the snapshot, because an event trigger on the source may record it in a table.
    await replication.dropPublication();
  }
  await copy.query('COMMIT');
  await reverse?.verify();
}
