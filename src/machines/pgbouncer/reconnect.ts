/**
 * Replaces a PgBouncer's server connections without failing a client. RECONNECT closes the connections that are logging
 * in. PgBouncer counts that as a failed login, and rejects the pool's new queries until it has a connection again.
 */
import { clock } from '../../base/clock.ts';
import { pollUntil } from '../../base/wait.ts';
import type { Known } from '../../core/model/known.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { Row } from '../../postgres/sql/session.ts';
import type { PoolName } from '../../protocol/machine-services.ts';

const LOGINS_POLL_MS = 50;

/** @returns whether a moment without a server login has come, in `database` or in any */
export function awaitLogins(
  admin: PoolerConsole,
  limitMs: number,
  database?: string,
): Promise<boolean> {
  const isLoggingIn = (pool: Row): boolean =>
    pool.sv_login !== '0' && (database === undefined || pool.database === database);
  return pollUntil(
    clock,
    { limitMs, everyMs: LOGINS_POLL_MS },
    async () => !(await admin.show('POOLS')).some(isLoggingIn),
  );
}

/**
 * An idle connection is closed at once, and any other when its client releases it.
 * @param stale the pools whose role has a new password. They could not replace their connections, so their databases are
 *   left out, and all are while these pools are unknown.
 * @param limitMs how long all databases together may wait for a moment without a login
 * @returns the databases that were left out
 */
export async function reconnect(
  admin: PoolerConsole,
  names: readonly string[],
  stale: Known<readonly PoolName[]>,
  limitMs = 0,
): Promise<string[]> {
  const deadline = clock.now() + limitMs;
  const left: string[] = [];
  for (const name of names) {
    const canLogIn = stale.known && !stale.value.some(({ database }) => database === name);
    if (canLogIn && (await awaitLogins(admin, deadline - clock.now(), name)))
      await admin.run('RECONNECT', name);
    else left.push(name);
  }
  return left;
}
