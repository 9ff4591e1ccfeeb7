/**
 * Replaces a PgBouncer's server connections without failing a client. RECONNECT and RELOAD close the connections that are
 * logging in. PgBouncer counts that as a failed login, and rejects the pool's new queries until it has a connection again.
 */
import { clock } from '../../base/clock.ts';
import { pollUntil } from '../../base/wait.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { Row } from '../../postgres/sql/session.ts';
import { identifier } from '../postgres/sql.ts';
import { QUERY_MS, show } from './connection.ts';

const LOGINS_WAIT = { limitMs: 15_000, everyMs: 50 };

/** Waits for a moment without a server login, in `database` or in any. @returns the rows of SHOW POOLS */
export function awaitLogins(admin: PoolerConnection, database?: string): Promise<Row[]> {
  const isLoggingIn = (pool: Row): boolean =>
    pool.sv_login !== '0' && (database === undefined || pool.database === database);
  return pollUntil(
    clock,
    LOGINS_WAIT,
    () => show(admin, 'POOLS'),
    (pools) => !pools.some(isLoggingIn),
  );
}

/** An idle connection is closed at once, and any other when its client releases it. */
export async function reconnect(admin: PoolerConnection, names: readonly string[]): Promise<void> {
  for (const name of names) {
    await awaitLogins(admin, name);
    await admin.query(`RECONNECT ${identifier(name)}`, QUERY_MS);
  }
}
