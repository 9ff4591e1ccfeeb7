/** What a PgBouncer's console shows of its pools, and their recent demand. Pure. */
import { isPlainName } from '../../config/schema/pools.ts';
import type { Row } from '../../postgres/sql/session.ts';

/** A pool's demand is the highest of this period, so that a pause between two bursts causes no reload. */
export const DEMAND_MS = 10_000;

/** The entry of the databases whose names pgbouncer.ini cannot hold. Its limits are PgBouncer's defaults. */
export const UNNAMED = '*';

export const entryOf = (database: string): string => (isPlainName(database) ? database : UNNAMED);

export interface PoolUsage {
  readonly database: string;
  readonly role: string;
  readonly isSession: boolean;
  readonly isPaused: boolean;
  readonly clients: number;
  readonly waiting: number;
  /** Of the client that has waited longest. */
  readonly waitSeconds: number;
  /** Its server connections, including the idle ones. */
  readonly servers: number;
  /** Those that a client is using. */
  readonly active: number;
  readonly isLoggingIn: boolean;
}

/** An entry's `pool_size`, which applies to each role, and its `max_db_connections`. */
export interface Limits {
  readonly size: number;
  readonly limit: number;
}

export interface PoolerUsage {
  readonly machine: string;
  readonly pools: readonly PoolUsage[];
  /** By the entry's name. An entry without `max_db_connections` is absent. */
  readonly limits: ReadonlyMap<string, Limits>;
}

export const sum = (numbers: readonly number[]): number =>
  numbers.reduce((all, one) => all + one, 0);

/** Leaves out a connection that is logging in, because it may be waiting in the login queue. */
export const connectedIn = ({ servers, isLoggingIn }: PoolUsage): number =>
  servers - Number(isLoggingIn);

const SERVER_COLUMNS = ['sv_active', 'sv_idle', 'sv_used', 'sv_tested', 'sv_login'];

/** @param pools rows of SHOW POOLS @param databases rows of SHOW DATABASES */
export function usageOf(
  machine: string,
  pools: readonly Row[],
  databases: readonly Row[],
): PoolerUsage {
  const paused = new Set(databases.flatMap(({ name, paused }) => (paused === '1' ? name : [])));
  const limited = databases.filter((row) => Number(row.max_connections) > 0);
  // PgBouncer lists an unnamed database only while it is in use. The probe's entry has the same defaults.
  const nameOf = ({ name }: Row): string =>
    name?.startsWith('tenure_probe') ? UNNAMED : entryOf(name ?? '');
  return {
    machine,
    pools: pools.map((row) => ({
      database: row.database ?? '',
      role: row.user ?? '',
      isSession: row.pool_mode === 'session',
      isPaused: paused.has(row.database ?? ''),
      clients: Number(row.cl_active) + Number(row.cl_waiting),
      waiting: Number(row.cl_waiting),
      waitSeconds: Number(row.maxwait),
      servers: sum(SERVER_COLUMNS.map((column) => Number(row[column]))),
      active: Number(row.sv_active),
      isLoggingIn: row.sv_login !== '0',
    })),
    limits: new Map(
      limited.map((row) => [
        nameOf(row),
        { size: Number(row.pool_size), limit: Number(row.max_connections) },
      ]),
    ),
  };
}

interface Sample {
  readonly at: number;
  readonly connections: number;
}

/** The recent samples of the pools that had work. */
export type Demand = ReadonlyMap<string, readonly Sample[]>;

const keyOf = (machine: string, { database, role }: PoolUsage): string =>
  JSON.stringify([machine, database, role]);

/** Only a client that uses a server connection or waits for one counts. The clients of a paused database all wait. */
export function rememberDemand(
  before: Demand,
  poolers: readonly PoolerUsage[],
  now: number,
): Demand {
  const demand = new Map<string, readonly Sample[]>();
  for (const { machine, pools } of poolers)
    for (const pool of pools) {
      const key = keyOf(machine, pool);
      const samples = (before.get(key) ?? []).filter(({ at }) => now - at < DEMAND_MS);
      const connections = pool.active + (pool.isPaused ? 0 : pool.waiting);
      if (connections > 0) samples.push({ at: now, connections });
      if (samples.length > 0) demand.set(key, samples);
    }
  return demand;
}

export const demandOf = (demand: Demand, machine: string, pool: PoolUsage): number =>
  Math.max(0, ...(demand.get(keyOf(machine, pool)) ?? []).map(({ connections }) => connections));
