/** `tenurectl reindex`: rebuilds the indexes that were built with another collation version than the primary provides. */
import { clock } from '../../base/clock.ts';
import { sudo } from '../../base/system-commands.ts';
import { pollUntil } from '../../base/wait.ts';
import type { Cluster } from '../../machines/cluster.ts';
import { isStandby, localSql, type Sql } from '../../machines/postgres/sql.ts';
import type { Machine } from '../../machines/settings.ts';
import type { AnyCollation } from '../../postgres/sql/collations.ts';
import {
  type Maintenance,
  optionsOf,
  REBUILD_LOCK,
  type SessionSettings,
} from '../../postgres/sql/maintenance.ts';
import {
  distinctIndexes,
  formerVersion,
  markOutdated,
  type Outdated,
  readOutdated,
  rebuildAndRefresh,
} from '../../postgres/sql/reindex.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import type { ReindexOptions } from './arguments.ts';

/** The server gives no sign of progress within a large table. */
const STATEMENT_MS = 7 * 24 * 3600 * 1000;
const SESSION = {
  search_path: 'pg_catalog',
  statement_timeout: '0',
  lock_timeout: '0',
  default_transaction_read_only: 'off',
};

const DATABASES =
  'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1';

const DAEMON_REBUILDS = `SELECT 1 FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE usename = current_user
  AND locktype = 'advisory' AND classid = ${REBUILD_LOCK.classid} AND objid = ${REBUILD_LOCK.objid}`;
const RUNNING_REINDEX = `SELECT datname || ': ' || query FROM pg_stat_activity
  WHERE usename = current_user AND state = 'active' AND starts_with(query, 'REINDEX')`;

/** What is outdated, by database. */
type Plan = ReadonlyMap<string, Outdated>;

export async function reindex(
  terminal: Terminal,
  cluster: Cluster,
  options: ReindexOptions,
): Promise<void> {
  const { machine } = cluster;
  await requirePrimary(cluster);
  if (!options.dryRun) await awaitDaemon(terminal, machine);
  const version = await majorVersion(machine);
  const plan = await readPlan(machine, version, options.all === true);
  if (plan.size === 0 && version < 15 && !options.all)
    throw new CtlError(
      `PostgreSQL ${version} records no version for a database's collation, so a change cannot be seen; add --all`,
    );
  if (plan.size === 0) {
    terminal.say('Every collation in use has its recorded version, and no index needs a rebuild.');
    return;
  }
  terminal.say(describe(plan).join('\n'));
  if (options.dryRun) {
    terminal.say('Dry run, nothing was changed.');
    return;
  }
  if (!options.force && !(await terminal.confirm('Rebuild these indexes?')))
    throw new CtlError('Aborted');
  await rebuild(terminal, machine, plan);
}

/** For a restored primary, whose daemon has begun the rebuild. @throws CtlError something is left */
export async function finishRebuild(terminal: Terminal, machine: Machine): Promise<void> {
  if (await isStandby(await sqlOn(machine))) return;
  await awaitDaemon(terminal, machine);
  const plan = await readPlan(machine, await majorVersion(machine), false);
  if (plan.size > 0) await rebuild(terminal, machine, plan);
}

/** The machine's own socket needs no proxy, which could end a statement that runs for hours. */
function sqlOn(machine: Machine, settings?: SessionSettings): Promise<Sql> {
  const session = { timeoutMs: STATEMENT_MS, settings: optionsOf({ ...SESSION, ...settings }) };
  return localSql(machine, session);
}

async function requirePrimary(cluster: Cluster): Promise<void> {
  const { machine } = cluster;
  const leader = (await cluster.read()).view.leader?.name;
  if (leader === undefined) throw new CtlError('the cluster has no leader');
  if (leader !== machine.name) throw new CtlError(`run this on the primary, ${leader}`);
  if (await isStandby(await sqlOn(machine)))
    throw new CtlError(`${leader} is in recovery; run this on the primary of the primary site`);
}

/** Shows the daemon's statements until it has ended its own rebuild. */
async function awaitDaemon(terminal: Terminal, machine: Machine): Promise<void> {
  const sql = await sqlOn(machine);
  let shown: unknown;
  await pollUntil(clock, { everyMs: 250, limitMs: STATEMENT_MS }, async () => {
    const [[running = shown] = []] = await sql(RUNNING_REINDEX);
    if ((await sql(DAEMON_REBUILDS)).length === 0) return true;
    if (running !== shown) terminal.say(`Waiting for the daemon's rebuild in ${running}`);
    shown = running;
    return false;
  });
}

async function majorVersion(machine: Machine): Promise<number> {
  const sql = await sqlOn(machine);
  return Number((await sql("SELECT current_setting('server_version_num')::int / 10000"))[0]?.[0]);
}

function maintenanceOf(machine: Machine, name: string, terminal?: Terminal): Maintenance {
  return {
    select: async (query) => {
      const sql = await sqlOn(machine);
      const [[json] = []] = await sql(`SELECT to_json(q)::text FROM (${query}) q`, name);
      return JSON.parse(String(json));
    },
    run: async (statement, settings) => {
      const sql = await sqlOn(machine, settings);
      await sql(statement, name);
    },
    announce: (statement) => terminal?.say(`${name}: ${statement}`),
  };
}

/** @param all also the collations whose versions match, or are not recorded */
async function readPlan(machine: Machine, version: number, all: boolean): Promise<Plan> {
  const sql = await sqlOn(machine);
  const plan = new Map<string, Outdated>();
  for (const name of (await sql(DATABASES)).flat().map(String)) {
    const which = all ? 'from a library' : 'mismatched';
    const outdated = await readOutdated(maintenanceOf(machine, name), version, which);
    if (outdated.collations.length + outdated.marked.length > 0) plan.set(name, outdated);
  }
  return plan;
}

function describeCollation({ name, locale, recorded, actual }: AnyCollation): string {
  const subject = `  The collation ${name ?? locale}`;
  if (recorded === null) return `${subject} has no recorded version.`;
  if (recorded === actual) return `${subject} has version ${recorded}.`;
  return formerVersion(recorded) === actual
    ? `${subject} has version ${actual}, but its rebuild is not finished.`
    : `${subject} changes from version ${formerVersion(recorded)} to ${actual}.`;
}

function describe(plan: Plan): string[] {
  return [...plan].flatMap(([database, outdated]) => [
    `Database ${database}:`,
    ...outdated.collations.map(describeCollation),
    ...distinctIndexes(outdated).map(
      ({ name, bytes, isExclusion }) =>
        `  Rebuild ${name} (${Math.ceil(bytes / 1024 ** 2)} MB)${isExclusion ? ', which blocks its table' : ''}`,
    ),
  ]);
}

async function rebuild(terminal: Terminal, machine: Machine, plan: Plan): Promise<void> {
  for (const [name, outdated] of plan) await markOutdated(maintenanceOf(machine, name), outdated);
  const left: string[] = [];
  let rebuilt = 0;
  for (const [name, outdated] of plan) {
    const done = await rebuildAndRefresh(maintenanceOf(machine, name, terminal), outdated);
    rebuilt += done.rebuilt;
    left.push(...done.left.map((statement) => `In the database ${name}: ${statement}`));
    for (const condition of done.unchecked)
      terminal.warn(
        `Warning: ${condition} in the database ${name} depends on the sort order, and its values were not checked.`,
      );
  }
  // An error is printed as one line, in which each comment would hide the next statement.
  for (const line of left) terminal.warn(line);
  if (left.length > 0)
    throw new CtlError(
      `the statements above are left; remove the cause, such as duplicate rows, and run ${sudo('tenurectl reindex')} again`,
    );
  const indexes = rebuilt === 1 ? '1 index was' : `${rebuilt} indexes were`;
  terminal.say(`Success: ${indexes} rebuilt, and the new collation versions are recorded.`);
}
