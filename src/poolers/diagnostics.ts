/** Collects what `tenurectl doctor` needs to know about a pooler. */
import type { PoolerDiagnostics } from '../core/model/poolers.ts';
import type { PoolerSettings } from './context.ts';
import type { Discovery } from './discovery.ts';
import type { PgBouncer } from './pgbouncer.ts';

/** @param found null on a standby */
export async function diagnose(
  pooler: PgBouncer,
  { drainTimeoutMs, pauseTimeoutMs }: PoolerSettings,
  found: Discovery | null,
): Promise<PoolerDiagnostics> {
  const config = await pooler.config();
  const ours = found?.routes.flatMap(({ databases }) => databases) ?? [];
  const admins = (config.admin_users ?? '').split(',').map((name) => name.trim());
  const waitMs = 1000 * Number(config.query_wait_timeout);
  const pools = await pooler.pools();
  const { host, user } = pooler.endpoint.url;
  return {
    admin:
      admins.includes(user.username) ||
      config.auth_type === 'any' ||
      (host.startsWith('/') && user.username === 'pgbouncer'),
    loginRetrySeconds: Number(config.server_login_retry),
    waitTimeoutTooShort: waitMs > 0 && waitMs < drainTimeoutMs + pauseTimeoutMs,
    paused: await pooler.paused(),
    databases: found && {
      sessionMode: ours.filter((name) =>
        pools.some((pool) => pool.database === name && pool.mode === 'session'),
      ),
      uncheckedRoute: found.routes.flatMap((one) => (one.check === 'delay' ? one.databases : [])),
      ownMinPoolSize: (await pooler.databases())
        .filter(
          ({ minPoolSize }) => minPoolSize > 0 && minPoolSize !== Number(config.min_pool_size),
        )
        .map(({ name }) => name)
        .filter((name) => ours.includes(name)),
      unidentified: found.unidentified,
    },
  };
}
