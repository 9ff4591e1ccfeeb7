/** Before version 18, pg_upgrade leaves the planner without statistics. They are rebuilt in stages, the roughest first. */

import { dirname, join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { syncFolder } from '../base/files.ts';
import { runOrThrow } from '../postgres/exec/run.ts';
import { databaseOf, toolFor } from '../postgres/parts.ts';
import { toolLogin } from '../postgres/sql/conninfo.ts';
import { presentTarget } from '../postgres/sql/local-session.ts';
import { MAINTENANCE_SETTINGS, runMaintenance } from '../postgres/sql/maintenance-session.ts';
import { select } from '../replacement/inspect.ts';
import { deleteFile } from '../replacement/logged-files.ts';
import { readCluster } from './inventory.ts';
import type { Work } from './programs.ts';

/** Neither vacuumdb nor autovacuum analyzes partitioned tables. ANALYZE of a root covers every level below it. */
const ROOTS = `SELECT ARRAY(SELECT 'ANALYZE ' || oid::regclass FROM pg_class
  WHERE relkind = 'p' AND relpersistence <> 't' AND NOT relispartition) AS statements`;

/** pg_upgrade 18 carries over all statistics but the extended ones. */
const WITHOUT_STATISTICS = `SELECT ARRAY(SELECT 'ANALYZE ONLY ' || oid::regclass FROM pg_class c
  WHERE relkind = 'p' AND relpersistence <> 't' AND (NOT EXISTS (SELECT FROM pg_statistic WHERE starelid = c.oid)
    OR EXISTS (SELECT FROM pg_statistic_ext WHERE stxrelid = c.oid))) AS statements`;

/** @throws Error the first failure, after everything else has been analyzed */
export async function rebuildStatistics(work: Work): Promise<void> {
  const { version, databases } = await readCluster(work.parts);
  const areCarriedOver = version >= 18;
  const failures: string[] = [];
  await analyzeInStages(work, areCarriedOver ? ['--missing-stats-only'] : []).catch(
    (error: unknown) => failures.push(messageOf(error)),
  );
  for (const database of databases) {
    const sql = areCarriedOver ? WITHOUT_STATISTICS : ROOTS;
    const { statements } = await select<{ statements: string[] }>(work.parts, sql, database);
    for (const statement of statements)
      await runMaintenance(work, database, statement).catch((error: unknown) =>
        failures.push(`${statement} in the database ${database}: ${messageOf(error)}`),
      );
  }
  if (failures.length > 0) throw new Error(failures[0]);
}

/** Has no time limit, because the server gives no sign of progress within a large table. */
async function analyzeInStages({ parts, signal }: Work, more: readonly string[]): Promise<void> {
  const { options, places, clock } = parts;
  const pgpass = join(places.stateDir, 'upgrade.pgpass');
  const { dsn, env } = await toolLogin(
    pgpass,
    databaseOf(options),
    options.superuser,
    await presentTarget(parts),
  );
  try {
    await runOrThrow({
      file: await toolFor(parts, 'vacuumdb'),
      args: ['--all', '--analyze-in-stages', '--jobs=2', ...more, `--maintenance-db=${dsn}`],
      env: { ...env, PGOPTIONS: MAINTENANCE_SETTINGS },
      clock,
      signal,
    });
  } finally {
    for (const file of [pgpass, `${pgpass}.service`])
      if (await deleteFile(file, parts.log)) await syncFolder(dirname(file));
  }
}
