/** One pass of a primary over its databases, which marks, withdraws and rebuilds their outdated indexes. */
import { messageOf } from '../../base/errors.ts';
import type { Parts } from '../../postgres/parts.ts';
import { LIBRARIES } from '../../postgres/requirements/collations.ts';
import { mayMismatch } from '../../postgres/sql/collations.ts';
import { HAS_MARKS } from '../../postgres/sql/index-marks.ts';
import { ownSession } from '../../postgres/sql/local-session.ts';
import { type Maintenance, REBUILD_LOCK } from '../../postgres/sql/maintenance.ts';
import { localMaintenance, MAINTENANCE_SETTINGS } from '../../postgres/sql/maintenance-session.ts';
import {
  distinctIndexes,
  isPending,
  markOutdated,
  type Outdated,
  readOutdated,
  rebuildAndRefresh,
  withdrawIndexes,
} from '../../postgres/sql/reindex.ts';

const QUERY_MS = 10_000;

const SERVER = `SELECT current_setting('server_version_num')::int / 10000 AS version,
  (SELECT version FROM (${LIBRARIES}) l WHERE library = 'libc') AS libc,
  ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1) AS databases`;

const RECORDED_LIBC = `SELECT (SELECT split_part(collversion, ' ', 1) FROM pg_collation
  WHERE collprovider = 'c' AND collversion IS NOT NULL ORDER BY oid LIMIT 1) AS libc`;

/** A backend goes on with its statement after its daemon has gone. */
const END_EARLIER_REBUILD = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE application_name = 'Tenure' AND usename = current_user AND starts_with(query, 'REINDEX')`;

interface Server {
  readonly version: number;
  readonly libc: string | null;
  readonly databases: readonly string[];
}

export interface Repair {
  readonly parts: Parts;
  readonly signal: AbortSignal;
  /** Undefined: all. */
  readonly databases: readonly string[] | undefined;
  /** The version of glibc with which the indexes were last written, if this machine has seen that. */
  readonly formerLibc: string | undefined;
  /** Clients were already using these indexes with this server's sort order. */
  readonly isServed: boolean;
  /** Whether clients must not use an outdated index. */
  readonly avoids: () => boolean;
  /** Whether a major upgrade rebuilds the invalid indexes, after the statistics. */
  readonly isLeftToUpgrade: () => boolean;
  readonly refuseClients: () => Promise<void>;
  /** Called once all outdated indexes are marked. */
  readonly onMarked: (libc: string | undefined) => void;
  /** Called once clients can be admitted. */
  readonly onWithdrawn: (rebuilt: number) => Promise<void>;
}

/**
 * @returns the databases that could not be read
 * @throws Error the server does not answer, or a catalog cannot be changed
 */
export async function repairIndexes(repair: Repair): Promise<string[]> {
  const { classid, objid } = REBUILD_LOCK;
  using session = ownSession(repair.parts, `${MAINTENANCE_SETTINGS} -c search_path=pg_catalog`);
  await session.query(`SELECT pg_try_advisory_lock_shared(${classid}, ${objid})`, QUERY_MS);
  const [row] = await session.query(`SELECT to_json(q)::text AS json FROM (${SERVER}) q`, QUERY_MS);
  const server: Server = JSON.parse(row?.json ?? '');
  const { found, unread } = await survey(repair, server);
  if (found.size > 0) await session.query(END_EARLIER_REBUILD, QUERY_MS);
  await withdraw(repair, server, found);
  if (!repair.isLeftToUpgrade())
    for (const name of found.keys()) await rebuildWithdrawn(repair, server, name);
  return unread;
}

async function survey(
  repair: Repair,
  server: Server,
): Promise<{ readonly found: ReadonlyMap<string, Outdated>; readonly unread: string[] }> {
  const found = new Map<string, Outdated>();
  const unread: string[] = [];
  for (const name of server.databases.filter((one) => repair.databases?.includes(one) ?? true)) {
    try {
      const outdated = await readIfOutdated(repair, server, name);
      if (outdated !== null) found.set(name, outdated);
    } catch (error) {
      repair.signal.throwIfAborted();
      unread.push(name);
      const text = `the indexes of the database ${name} cannot be checked: ${messageOf(error)}`;
      if (repair.databases === undefined) repair.parts.log('warning', text);
    }
  }
  return { found, unread };
}

async function readIfOutdated(
  repair: Repair,
  { version, libc }: Server,
  name: string,
): Promise<Outdated | null> {
  const database = localMaintenance(repair, name);
  if (version < 15 && libc !== null && ((await formerLibc(repair, database)) ?? libc) !== libc) {
    const { collations, marked } = await readOutdated(database, version, 'from a library');
    const changed = collations.filter((one) => one.name === null || one.recorded !== one.actual);
    return { collations: changed, marked };
  }
  const { isDue } = await database.select<{ isDue: boolean }>(
    `SELECT ${HAS_MARKS} OR ${mayMismatch(version)} AS "isDue"`,
  );
  return isDue ? await readOutdated(database, version) : null;
}

/**
 * PostgreSQL 13 and 14 record no version for a database's default collation. They do for the predefined collations, and
 * each primary brings those up to date, so they tell which glibc wrote a backup. They may be years old in a cluster that
 * Tenure has not led yet, and so do not count against indexes that are in use.
 */
async function formerLibc(repair: Repair, database: Maintenance): Promise<string | null> {
  if (repair.formerLibc !== undefined || repair.isServed) return repair.formerLibc ?? null;
  return (await database.select<{ libc: string | null }>(RECORDED_LIBC)).libc;
}

async function withdraw(
  repair: Repair,
  { libc }: Server,
  found: ReadonlyMap<string, Outdated>,
): Promise<void> {
  const { log } = repair.parts;
  const inUse = [...found].flatMap(([name, outdated]) =>
    distinctIndexes(outdated).some((one) => one.isValid) ? name : [],
  );
  const problem = `indexes in ${inUse.join(', ')} were built with other collations or text functions than this server has`;
  if (inUse.length > 0 && repair.avoids()) {
    log('warning', `${problem}; refusing clients until the unique ones are rebuilt`);
    await repair.refuseClients();
  } else if (inUse.length > 0)
    log('error', `${problem}, and may miss rows until you rebuild them; see tenurectl doctor`);
  for (const [name, outdated] of found)
    await markOutdated(localMaintenance(repair, name), outdated);
  repair.onMarked(libc ?? undefined);
  let rebuilt = 0;
  for (const [name, outdated] of found)
    if (repair.avoids()) rebuilt += await withdrawIndexes(localMaintenance(repair, name), outdated);
  await repair.onWithdrawn(rebuilt);
}

/** The indexes that clients still use are left to the operator, who has chosen that. */
async function rebuildWithdrawn(repair: Repair, { version }: Server, name: string): Promise<void> {
  const { log } = repair.parts;
  const database = localMaintenance(repair, name);
  const { collations, marked } = await readOutdated(database, version);
  const { rebuilt, left, unchecked } = await rebuildAndRefresh(database, {
    collations: collations.filter(isPending),
    marked: marked.filter((one) => !one.isValid),
  });
  const where = `in the database ${name}`;
  if (rebuilt > 0) log('info', `invalid indexes rebuilt ${where}: ${rebuilt}`);
  for (const statement of left) log('error', `to finish the rebuild ${where}, run ${statement}`);
  for (const one of unchecked) log('warning', `check that the values still meet ${one} ${where}`);
}
