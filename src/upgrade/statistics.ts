/** pg_upgrade leaves the planner without statistics. They are rebuilt in stages, the roughest first. */
import { join } from 'node:path';
import { removeIfThere } from '../base/files.ts';
import { runOrThrow } from '../postgres/exec/run.ts';
import { databaseOf, toolFor } from '../postgres/parts.ts';
import { toolLogin } from '../postgres/sql/conninfo.ts';
import { presentTarget } from '../postgres/sql/local-session.ts';
import type { Work } from './programs.ts';

/** In strict mode the commits of ANALYZE would wait for the first clone. */
const SETTINGS =
  '-c synchronous_commit=local -c statement_timeout=0 -c default_transaction_read_only=off';

/** Has no time limit, because the server gives no sign of progress within a large table. */
export async function rebuildStatistics({ parts, signal }: Work): Promise<void> {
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
      args: ['--all', '--analyze-in-stages', '--jobs=2', `--maintenance-db=${dsn}`],
      env: { ...env, PGOPTIONS: SETTINGS },
      clock,
      signal,
    });
  } finally {
    for (const file of [pgpass, `${pgpass}.service`]) await removeIfThere(file);
  }
}
