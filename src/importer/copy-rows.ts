/** Checks and copies only the rows of a PostgreSQL database, into tables that the target already has. */
import type { Connection } from './connection.ts';
import type { CopyContext, CopyPlan } from './copy-plan.ts';
import { checkFit, checkLargeObjects, listSequences } from './data-only.ts';
import { copyData } from './dump.ts';
import { requireFillable, requireForeignKeys } from './filling.ts';
import { copySequences } from './logical/unreplicated.ts';
import { listMaterializedViews, refreshMaterializedViews } from './materialized-views.ts';
import { recopyDisabled } from './outbound.ts';
import { listTables } from './tables.ts';

/** Like foreign keys, these are checked by triggers, which the load does not fire. */
const DEFERRABLE_KEYS = `SELECT 'REINDEX INDEX ' || indexrelid::regclass FROM pg_index
  WHERE NOT indimmediate AND indrelid = ANY ($1::regclass[])`;

export async function prepareRows(context: CopyContext): Promise<CopyPlan> {
  const { job, request, source, target, tables, tools, excluded } = context;
  const names = tables.map(({ name }) => name);
  const ofExtensions = (await listTables(source, excluded.relations))
    .filter(({ ofExtension }) => ofExtension)
    .map(({ name }) => name);
  job.warnOf('--data-only leaves out the tables of extensions', ofExtensions);
  const sequences = await listSequences(source, excluded.relations);
  const existing = await target.connect();
  const fit = await checkFit(job, source, existing, tables, sequences);
  const truncate = request.truncate === true;
  await requireFillable(job, existing, names, truncate);
  const largeObjects = await checkLargeObjects(source, existing);
  const views = await listMaterializedViews(existing, []);
  existing.close();

  const setSequences = async (copy: Connection): Promise<void> => {
    await copySequences(source, copy, fit.sequences);
    for (const statement of fit.advance) await copy.query(statement);
  };
  return {
    begin: (replicates) => target.beginFilling(names, truncate, replicates, largeObjects),
    async copy(copy, snapshot) {
      const transfer = { job, tools, snapshot, source: source.endpoint, target: copy.endpoint };
      await copyData({ ...transfer, excluded }, [
        ...[...ofExtensions, ...sequences].map((name) => `--exclude-table-data=${name}`),
        // Only --data-only creates large objects, but it warns of circular foreign keys, which do no harm here.
        largeObjects ? '--data-only' : '--section=data',
      ]);
      await setSequences(copy);
      await requireForeignKeys(copy, names);
      for (const statement of await copy.column(DEFERRABLE_KEYS, [names]))
        await copy.query(statement);
    },
    refreshViews: (copy) => refreshMaterializedViews(job, copy, views),
    recopy: (copy, unreplicated) => recopyDisabled(source, copy, unreplicated, null),
    copySequences: setSequences,
  };
}
