/** Remembers which pools compete for server connections. Pure. */
import type { Row } from '../../postgres/sql/session.ts';
import type { BusyPool } from './pool-sizes.ts';

/** A pool keeps its size for this long after its last client, so that a restart of the application causes no reload. */
const KEEP_MS = 600_000;

/** By database and role. */
export type BusyPools = ReadonlyMap<string, BusyPool & { readonly usedAt: number }>;

export const hasClients = (pool: Row): boolean =>
  Number(pool.cl_active) + Number(pool.cl_waiting) > 0;

/** Its clients wait, and not for a server's login. */
export const isFull = (pool: Row): boolean => pool.cl_waiting !== '0' && pool.sv_login === '0';

/**
 * @param pools rows of SHOW POOLS
 * @param paused the databases whose clients wait for that reason
 */
export function busyPools(
  before: BusyPools,
  pools: readonly Row[],
  paused: readonly string[],
  now: number,
): BusyPools {
  const busy = new Map([...before].filter(([, { usedAt }]) => now - usedAt < KEEP_MS));
  const open = pools.filter(({ database }) => !paused.includes(database ?? ''));
  const isScarce = open.some(isFull);
  for (const pool of pools.filter(hasClients)) {
    const [database, role] = [pool.database ?? '', pool.user ?? ''];
    const key = JSON.stringify([database, role]);
    const competes = isScarce && open.includes(pool) && (isFull(pool) || pool.sv_active !== '0');
    const held = pool.pool_mode === 'session' ? Number(pool.sv_active) : 0;
    if (competes || busy.has(key)) busy.set(key, { database, role, held, usedAt: now });
  }
  return busy;
}
