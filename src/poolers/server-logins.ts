/**
 * PAUSE closes server connections that are logging in, and PgBouncer counts each as a failed login.
 * After RESUME the pool then opens no connection for server_login_retry, and rejects new queries.
 */
import type { Row } from '../postgres/sql/session.ts';
import type { PgBouncer } from './pgbouncer.ts';

const SERVER_STATES = ['sv_active', 'sv_idle', 'sv_used', 'sv_tested', 'sv_login'];

async function poolsOf(pooler: PgBouncer, names: readonly string[]): Promise<Row[]> {
  return (await pooler.show('POOLS')).filter(({ database }) => names.includes(database ?? ''));
}

export async function noLoginInProgress(
  pooler: PgBouncer,
  names: readonly string[],
): Promise<boolean> {
  return (await poolsOf(pooler, names)).every((pool) => pool.sv_login === '0');
}

/** Makes resumed pools connect now if their clients wait for server_login_retry. */
export async function retryLogins(pooler: PgBouncer, names: readonly string[]): Promise<void> {
  const stalled = (await poolsOf(pooler, names)).some(
    (pool) => pool.cl_waiting !== '0' && SERVER_STATES.every((state) => pool[state] === '0'),
  );
  const seconds = stalled ? Number((await pooler.config()).server_login_retry) : 0;
  if (seconds === 0) return;
  // PgBouncer serves waiting clients between any two commands.
  try {
    await pooler.set({ server_login_retry: 0 });
  } finally {
    await pooler.set({ server_login_retry: seconds });
  }
}
