/** What the commands for two sites ask a machine about its own data and programs. */

import { dirname } from 'node:path';
import * as z from 'zod';
import { clock } from '../../base/clock.ts';
import { packagedBinDirs, parseVersion, Tools } from '../../postgres/exec/tools.ts';
import { readCommits, widened } from '../../postgres/wal/commits.ts';
import type { Layout } from '../layout.ts';
import { localSql } from '../postgres/sql.ts';
import { machineRequest, noBody } from '../protocol.ts';
import { daemonConfig } from '../recovery/local-server.ts';
import { openWal } from '../recovery/local-wal.ts';
import type { Machine } from '../settings.ts';
import { output } from '../system/programs.ts';

const STALL_MS = 20_000;

export const stretchesSchema = z
  .array(z.object({ timeline: z.int(), from: z.number(), to: z.number() }))
  .readonly();

export const commitsSchema = z.object({
  count: z.int(),
  /** The times of the first and the last commit. */
  times: z.array(z.string()),
  /** The lowest and the highest transaction id. */
  ids: z.array(z.int()),
  /** False: some of that WAL could not be read. */
  complete: z.boolean(),
});

export type Commits = z.infer<typeof commitsSchema>;

export async function commitsIn(
  layout: Layout,
  stretches: z.infer<typeof stretchesSchema>,
): Promise<Commits> {
  const { waldump, places } = await openWal(daemonConfig(layout));
  const found: Commits = { count: 0, times: [], ids: [], complete: true };
  for (const stretch of stretches) {
    const search = { waldump, folder: places.wal, ...stretch, clock, stallMs: STALL_MS };
    const isRead = await readCommits(search, ({ xid, time }) => {
      const ids = [...found.ids, xid];
      found.count += 1;
      found.times = widened(found.times, time);
      found.ids = [Math.min(...ids), Math.max(...ids)];
    });
    found.complete &&= isRead;
  }
  return found;
}

export const programsSchema = z.object({ version: z.int(), binDir: z.string().optional() });

/**
 * Whether that major version is installed. It searches the same places as the daemon: `binDir`, the folders beside the
 * present version, and those of the packages.
 */
export async function hasVersion(
  layout: Layout,
  { version, binDir }: z.infer<typeof programsSchema>,
): Promise<boolean> {
  const { postgresql, tenure } = daemonConfig(layout);
  const tools = new Tools(postgresql.bin_dir, undefined, tenure.state_dir);
  const present = tools.findAll('postgres', version).map(dirname);
  const beside = present.map((one) => one.replace(/\d+(?:\.\d+)*(?=\D*$)/, String(version)));
  const versions = [
    ...(binDir ? [binDir] : []),
    ...present,
    ...beside,
    ...packagedBinDirs(version),
  ].map((folder) => output(`${folder}/postgres`, '--version').then(parseVersion, () => null));
  return (await Promise.all(versions)).includes(version);
}

const DRILL_QUERY = `SELECT
  EXISTS (SELECT FROM pg_file_settings WHERE name = 'archive_command' AND sourcefile LIKE '%/postgresql.auto.conf'),
  EXISTS (SELECT FROM pg_file_settings WHERE name = 'archive_library' AND applied AND setting <> ''),
  current_setting('max_logical_replication_workers') <> '0' AND EXISTS (SELECT FROM pg_subscription WHERE subenabled),
  EXISTS (SELECT FROM pg_file_settings WHERE name = 'default_transaction_read_only' AND sourcefile LIKE '%/postgresql.auto.conf' AND NOT setting::boolean)`;

/** The settings of roles and databases that take precedence over the drill's read-only default, as ALTER names them. */
const WRITERS_QUERY = `SELECT CASE WHEN setrole = 0 AND setdatabase <> 0 THEN format('DATABASE %I', datname)
    ELSE concat('ROLE ', coalesce(quote_ident(rolname), 'ALL'), ' IN DATABASE ' || quote_ident(datname)) END
  FROM pg_db_role_setting LEFT JOIN pg_roles ON pg_roles.oid = setrole LEFT JOIN pg_database ON pg_database.oid = setdatabase,
    unnest(setconfig) AS setting
  WHERE CASE WHEN split_part(setting, '=', 1) = 'default_transaction_read_only' THEN NOT split_part(setting, '=', 2)::boolean END
  ORDER BY 1`;

/**
 * Lists the settings with which this machine's PostgreSQL would affect production in a drill, and which the daemon
 * cannot override.
 */
export async function drillObstacles(machine: Machine): Promise<string[]> {
  const sql = await localSql(machine);
  const [[command, library, subscribes, writable] = []] = await sql(DRILL_QUERY);
  const writers = (await sql(WRITERS_QUERY)).flat();
  const { name } = machine;
  return [
    command &&
      `${name} has archive_command from ALTER SYSTEM, and would archive the drill. Run ALTER SYSTEM RESET archive_command there`,
    library &&
      `${name} has an archive_library, and would archive the drill. Remove it at this site`,
    subscribes &&
      `${name} would start the subscriptions, and take their changes away from the primary site. For the drill, set max_logical_replication_workers to 0 at this site, and restart it`,
    writable &&
      `${name} has default_transaction_read_only from ALTER SYSTEM, so production could write to the drill. Run ALTER SYSTEM RESET default_transaction_read_only there`,
    ...writers.map(
      (one) =>
        `a setting turns default_transaction_read_only off, so production could write to the drill. At the primary site, run ALTER ${one} RESET default_transaction_read_only`,
    ),
  ].filter((one) => typeof one === 'string');
}

export const COMMITS = machineRequest('/site/commits', stretchesSchema, commitsSchema, 30 * 60_000);
/** The same for the other site, which proves its right in another way. */
export const COMPARE = { ...COMMITS, path: '/site/compare' };
export const HAS_VERSION = machineRequest('/site/version', programsSchema, z.boolean(), 10_000);
export const DRILL = machineRequest('/site/drill', noBody, z.array(z.string()), 10_000);
