/** Collects what `tenurectl doctor` needs to know about a pooler. */
import type { PoolerDiagnostics } from '../protocol/diagnostics.ts';
import type { Pool } from '../protocol/poolers.ts';
import { changedSettings } from './changed-settings.ts';
import type { PoolerSettings } from './context.ts';
import type { Discovery } from './discovery.ts';
import type { Marker } from './markers.ts';
import type { Database, PgBouncer } from './pgbouncer.ts';
import { canHangBeforeLogin } from './versions.ts';

/**
 * @param markers of the unfinished pauses of this pooler
 * @param found null on a standby
 */
export async function diagnose(
  pooler: PgBouncer,
  { drainTimeoutMs, pauseTimeoutMs }: PoolerSettings,
  markers: readonly Marker[],
  found: Discovery | null,
): Promise<PoolerDiagnostics> {
  const config = await pooler.config();
  const ours = found?.routes.flatMap(({ databases }) => databases) ?? [];
  const version = await pooler.version();
  const waitMs = 1000 * Number(config.query_wait_timeout);
  const pools = await pooler.pools();
  const admin = await pooler.isAdmin();
  // SHOW DATABASES may omit any of these databases. Only the primary has them listed, or
  // its discovery would take those that a standby has just listed for databases in use.
  const names = [
    ...pools.map(({ database }) => database),
    ...pooler.endpoint.url.databases,
    ...markers.flatMap(({ routes }) => routes.flatMap(({ databases }) => databases)),
  ];
  const changed = await Promise.all(markers.map((marker) => changedSettings(pooler, marker)));
  const paused = await pooler.paused(admin && found !== null ? names : []);
  const databases = (await pooler.databases()).filter(({ name }) => ours.includes(name));
  return {
    admin,
    loginRetrySeconds: Number(config.server_login_retry),
    waitTimeoutTooShort: waitMs > 0 && waitMs < drainTimeoutMs + pauseTimeoutMs,
    paused,
    changed: changed.flat(),
    preparedStatementsOff: config.pool_mode !== 'session' && config.max_prepared_statements === '0',
    ...(canHangBeforeLogin(version, config) && { hangingVersion: version }),
    databases: found && {
      sessionMode: ours.filter((name) =>
        pools.some((pool) => pool.database === name && pool.mode === 'session'),
      ),
      uncheckedRoute: found.routes.flatMap((one) => (one.check === 'delay' ? one.databases : [])),
      ownMinPoolSize: databases
        .filter(
          ({ minPoolSize }) => minPoolSize > 0 && minPoolSize !== Number(config.min_pool_size),
        )
        .map(({ name }) => name),
      unidentified: found.unidentified,
      mostConnections: databases.reduce((all, one) => all + mostConnections(one, pools), 0),
    },
  };
}

/**
 * Any role could open a pool in any database, so only the pools that have clients are counted. An entry at the lowest
 * limit counts only once it has opened its connection.
 */
function mostConnections(
  { name, poolSize, maxConnections }: Database,
  pools: readonly Pool[],
): number {
  const inUse = pools.filter(
    (one) => one.database === name && one.clientsActive + one.clientsWaiting > 0,
  );
  if (maxConnections === 1) return Math.min(1, inUse.filter((one) => one.serversActive > 0).length);
  return Math.min(inUse.length * poolSize, maxConnections || Number.POSITIVE_INFINITY);
}
