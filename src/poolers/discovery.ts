/**
 * Selects the databases of a pooler that lead to the local primary. A route's address does not say
 * where it leads, so the pooler's server connections are looked up in pg_stat_activity.
 */

import type { Row } from '../postgres/sql/session.ts';
import { LOOKUP_DATABASE, READ_SUFFIX, type RouteCheck } from '../protocol/poolers.ts';
import type { Context } from './context.ts';
import { addressOf } from './endpoints.ts';
import type { Database, PgBouncer } from './pgbouncer.ts';
import { isProbe, leadsToPrimary } from './route-check.ts';

/** The databases of a pooler that have the same host and port. */
export interface Route {
  readonly address: string;
  readonly databases: readonly string[];
  readonly check: RouteCheck;
}

export interface Discovery {
  readonly routes: readonly Route[];
  /** Databases whose route may or may not lead here. */
  readonly unidentified: readonly string[];
  /** Databases that seem to be this cluster's, but whose route led to another server when checked. */
  readonly misrouted: readonly string[];
}

export interface Connections {
  /** Rows of SHOW SERVERS. */
  readonly servers: readonly Row[];
  readonly backends: readonly Row[];
}

/** @param pausedBefore whether a member has paused the route with this address in an earlier move */
export async function discover(
  context: Context,
  pooler: PgBouncer,
  pausedBefore: (address: string) => boolean,
): Promise<Discovery> {
  const named = pooler.endpoint.url.databases;
  // Read first, because listing an omitted database closes its idle server connections.
  const connections = named.length === 0 ? await readConnections(context, pooler) : null;
  const wanted = named.length === 0 ? await databasesInUse(pooler) : named;
  // A user who may only run SHOW still gets diagnostics.
  const all = (await pooler.databases((await pooler.isAdmin()) ? wanted : [])).filter((one) =>
    named.length === 0 ? !isReadRoute(one) : named.includes(one.name),
  );
  const routes: Route[] = [];
  const unidentified: string[] = [];
  const misrouted: string[] = [];
  await Promise.all(
    [...Map.groupBy(all, addressOf)].map(async ([address, group]) => {
      const databases = group.filter((one) => !isProbe(one)).map(({ name }) => name);
      if (group[0] === undefined || databases.length === 0) return;
      const ours =
        connections === null ||
        (leadsHere(group, connections) ??
          (pausedBefore(address) || (await identifyIdle(context, pooler, group))));
      if (ours === null) unidentified.push(...databases);
      // The superuser's password must not reach a server of another cluster.
      if (!ours) return;
      const check = await chooseCheck(context, pooler, group[0]);
      if (check !== null) routes.push({ address, databases, check });
      else misrouted.push(...databases);
    }),
  );
  return { routes, unidentified, misrouted };
}

/**
 * The read route is never paused. It leads to the primary only while no standby serves, so RESUME would wait in vain
 * for it to reach the next primary.
 */
const isReadRoute = ({ name, dbname }: Database): boolean => name === `${dbname}${READ_SUFFIX}`;

/** SHOW DATABASES omits a database in use if PgBouncer found it idle during its first client's login. */
async function databasesInUse(pooler: PgBouncer): Promise<string[]> {
  return (await pooler.pools())
    .filter((pool) => pool.clientsActive + pool.clientsWaiting + pool.serversIdle > 0)
    .map(({ database }) => database);
}

/** Whether all server connections of the databases end at the local server. Null: they have none. */
export function leadsHere(
  databases: readonly Pick<Database, 'name' | 'dbname'>[],
  { servers, backends }: Connections,
): boolean | null {
  const byPid = new Map(backends.map((backend) => [backend.pid, backend]));
  const dbnames = new Map(databases.map(({ name, dbname }) => [name, dbname]));
  const own = servers.filter(
    ({ database, state }) => dbnames.has(database ?? '') && state !== 'new',
  );
  if (own.length === 0) return null;
  return own.every(({ remote_pid: pid, user, database }) => {
    const backend = byPid.get(pid);
    return backend?.usename === user && backend?.datname === dbnames.get(database ?? '');
  });
}

/** Leaves out the server connections that opened or closed while PostgreSQL was queried. */
async function readConnections(context: Context, pooler: PgBouncer): Promise<Connections> {
  const idOf = ({ ptr, remote_pid: pid }: Row): string => `${ptr} ${pid}`;
  const before = await pooler.show('SERVERS');
  const backends = await context.backends();
  const after = new Set((await pooler.show('SERVERS')).map(idOf));
  return { backends, servers: before.filter((server) => after.has(idOf(server))) };
}

/** Makes the pooler open a server connection, which works if PostgreSQL knows the admin user. */
async function identifyIdle(
  context: Context,
  pooler: PgBouncer,
  group: readonly Database[],
): Promise<boolean | null> {
  const open = group.filter((one) => !one.paused && !isProbe(one));
  // The operator may have revoked CONNECT on the probe's database, and on all others but that of the lookup.
  const other = open.find(({ name }) => name === LOOKUP_DATABASE) ?? open[0];
  for (const { name } of [group.find(isProbe) ?? [], other ?? []].flat()) {
    await pooler.queryThrough(name, 'SELECT 1').catch(() => undefined);
    const leads = leadsHere(group, await readConnections(context, pooler));
    if (leads !== null) return leads;
  }
  return null;
}

/** The first check that works now. Null: the route also leads to other servers. */
async function chooseCheck(
  context: Context,
  pooler: PgBouncer,
  database: Database,
): Promise<RouteCheck | null> {
  for (const check of ['probe', 'direct'] as const) {
    const leads = await leadsToPrimary(context, pooler, database, check).catch(() => null);
    if (leads !== null) return leads ? check : null;
  }
  return 'delay';
}
