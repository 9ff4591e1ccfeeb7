/** `tenurectl reindex`: rebuilds the indexes that were built with another collation version than the primary provides. */
import { sudo } from '../../base/system-commands.ts';
import type { Cluster } from '../../machines/cluster.ts';
import { isStandby, literal, localSql, type Sql } from '../../machines/postgres/sql.ts';
import { type AnyCollation, collationsQuery } from '../../postgres/sql/collations.ts';
import {
  distinctIndexes,
  type Maintenance,
  rebuildAndRefresh,
} from '../../postgres/sql/reindex.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { Terminal } from '../../procedures/terminal.ts';
import type { ReindexOptions } from './arguments.ts';

/** The server gives no sign of progress within a large table. */
const SESSION = {
  timeoutMs: 7 * 24 * 3600 * 1000,
  settings: [
    'search_path=pg_catalog',
    'statement_timeout=0',
    'lock_timeout=0',
    'default_transaction_read_only=off',
  ],
};

const DATABASES =
  'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1';

/** Otherwise a collation would count as changed when it is first used. */
const REFRESH_UNUSED = `UPDATE pg_collation SET collversion = pg_collation_actual_version(oid)
  WHERE collversion <> pg_collation_actual_version(oid)`;

/** Added to a recorded version. No library provides such a version. */
const UNFINISHED = ' (reindex unfinished)';

/** The collations to rebuild, by database. */
type Plan = ReadonlyMap<string, readonly AnyCollation[]>;

export async function reindex(
  terminal: Terminal,
  cluster: Cluster,
  options: ReindexOptions,
): Promise<void> {
  const sql = await primarySql(cluster);
  const plan = await readPlan(sql, options.all === true);
  if (plan.size === 0) {
    terminal.say('Every collation in use has its recorded version; nothing was changed.');
    return;
  }
  terminal.say(describe(plan).join('\n'));
  if (options.dryRun) {
    terminal.say('Dry run, nothing was changed.');
    return;
  }
  if (!options.force && !(await terminal.confirm('Rebuild these indexes?')))
    throw new CtlError('Aborted');
  await rebuild(terminal, sql, plan);
}

/** The machine's own socket needs no proxy, which could end a statement that runs for hours. */
async function primarySql(cluster: Cluster): Promise<Sql> {
  const { machine } = cluster;
  const leader = (await cluster.read()).view.leader?.name;
  if (leader === undefined) throw new CtlError('the cluster has no leader');
  if (leader !== machine.name) throw new CtlError(`run this on the primary, ${leader}`);
  const sql = await localSql(machine, SESSION);
  if (await isStandby(sql))
    throw new CtlError(`${leader} is in recovery; run this on the primary of the primary site`);
  return sql;
}

function maintenanceOf(sql: Sql, name: string, announce: (line: string) => void): Maintenance {
  return {
    select: async (query) => {
      const [[json] = []] = await sql(`SELECT to_json(q)::text FROM (${query}) q`, name);
      return JSON.parse(String(json));
    },
    run: async (statement) => void (await sql(statement, name)),
    announce: (statement) => announce(`${name}: ${statement}`),
  };
}

/** @param all also the collations whose versions match, or are not recorded */
async function readPlan(sql: Sql, all: boolean): Promise<Plan> {
  const [[version] = []] = await sql("SELECT current_setting('server_version_num')::int / 10000");
  if (Number(version) < 15 && !all)
    throw new CtlError(
      `PostgreSQL ${version} records no version for a database's collation, so a change cannot be seen; add --all`,
    );
  const query = collationsQuery(Number(version), all ? 'from a library' : 'mismatched');
  const plan = new Map<string, readonly AnyCollation[]>();
  for (const name of (await sql(DATABASES)).flat().map(String)) {
    const { collations } = await maintenanceOf(sql, name, () => undefined).select<{
      collations: AnyCollation[];
    }>(query);
    if (collations.length > 0) plan.set(name, collations);
  }
  return plan;
}

function describeCollation({ name, locale, recorded, actual }: AnyCollation): string {
  const subject = `  The collation ${name ?? locale}`;
  if (recorded === null) return `${subject} has no recorded version.`;
  return recorded === actual
    ? `${subject} has version ${recorded}.`
    : `${subject} changes from version ${recorded} to ${actual}.`;
}

function describe(plan: Plan): string[] {
  return [...plan].flatMap(([database, collations]) => [
    `Database ${database}:`,
    ...collations.map(describeCollation),
    ...distinctIndexes(collations).map(
      ({ name, bytes, isExclusion }) =>
        `  Rebuild ${name} (${Math.ceil(bytes / 1024 ** 2)} MB)${isExclusion ? ', which blocks its table' : ''}`,
    ),
  ]);
}

/**
 * Once one index has the new order, no library suits all of them. After a failover to a member with the old library,
 * this mark lets `doctor` and the next run see that.
 */
async function markUnfinished(sql: Sql, plan: Plan): Promise<void> {
  for (const [database, collations] of plan)
    for (const { name, recorded } of collations) {
      if (recorded === null || recorded.endsWith(UNFINISHED)) continue;
      const version = literal(`${recorded}${UNFINISHED}`);
      await sql(
        name === null
          ? `UPDATE pg_database SET datcollversion = ${version} WHERE datname = current_database()`
          : `UPDATE pg_collation SET collversion = ${version} WHERE oid = ${literal(name)}::regcollation`,
        database,
      );
    }
}

async function rebuild(terminal: Terminal, sql: Sql, plan: Plan): Promise<void> {
  await markUnfinished(sql, plan);
  const left: string[] = [];
  let rebuilt = 0;
  for (const [name, collations] of plan) {
    const database = maintenanceOf(sql, name, (line) => terminal.say(line));
    const done = await rebuildAndRefresh(database, collations);
    if (done.left.length === 0) await database.run(REFRESH_UNUSED);
    rebuilt += done.rebuilt;
    left.push(...done.left.map((statement) => `  in the database ${name}: ${statement}`));
    for (const condition of new Set(collations.flatMap((one) => one.conditions)))
      terminal.warn(
        `Warning: ${condition} in the database ${name} depends on the sort order, and its rows were not checked.`,
      );
  }
  if (left.length > 0)
    throw new CtlError(
      `these statements are left:\n${left.join('\n')}\nRemove the cause, such as duplicate rows, and run ${sudo('tenurectl reindex')} again`,
    );
  const indexes = rebuilt === 1 ? '1 index was' : `${rebuilt} indexes were`;
  terminal.say(`Success: ${indexes} rebuilt, and the new collation versions are recorded.`);
}
