/**
 * Divides the primary's connections among the pools. Pure.
 *
 * PgBouncer has no limit for all its server connections, so each database gets one, and these add up to the machine's
 * share. They hold in a burst, and without tenure-machine. Within a database's limit a busy pool never yields a
 * connection to another role, so the pools' sizes add up to that limit in turn.
 */
import type { OwnPoolSettings, PoolSettings } from '../../config/schema/pools.ts';

export const DEFAULT_SIZE = 20;
/** The daemon's sessions on its own server. */
const DAEMON_CONNECTIONS = 4;
/** A machine's password lookups, its reading of the catalog, and its checks. */
const MACHINE_CONNECTIONS = 4;
const DIRECT_PART = 1 / 5;

export interface Server {
  readonly maxConnections: number;
  /** Those that PostgreSQL refuses to an ordinary role. */
  readonly reserved: number;
}

/** The server connections of one machine's pools. Clients may move between the machines at any time, so all get the same. */
export function shareOf(
  { maxConnections, reserved }: Server,
  machines: number,
  direct = Math.ceil(maxConnections * DIRECT_PART),
): number {
  const left = maxConnections - reserved - direct - DAEMON_CONNECTIONS;
  return Math.max(0, Math.floor(left / machines) - MACHINE_CONNECTIONS);
}

/** An entry of `[databases]`. */
export interface Entry extends OwnPoolSettings {
  readonly name: string;
  /** The database in PostgreSQL. It differs from the name on the read route. */
  readonly dbname: string;
}

/** A pool whose clients have had to wait, or that worked while others waited. */
export interface BusyPool {
  readonly database: string;
  readonly role: string;
  /** The server connections that it cannot give up, because they belong to sessions. */
  readonly held: number;
}

export interface Sizes {
  /** By the entry's name: its `pool_size` and `max_db_connections`. */
  readonly databases: ReadonlyMap<string, { readonly size: number; readonly limit: number }>;
  /** For the roles that have a size of their own. */
  readonly roles: ReadonlyMap<string, number>;
  /** What the sizes in the settings add up to, with one connection for each pool that has none. */
  readonly needed: number;
}

/** In the order in which they are served. */
const RANKS = ['own size', 'busy', 'quiet'] as const;

interface Claim {
  readonly database: string;
  /** Only if the size is the role's. */
  readonly role: string | undefined;
  readonly rank: (typeof RANKS)[number];
  readonly wanted: number;
  size: number;
}

export function poolSizes(
  settings: Pick<PoolSettings, 'size' | 'roles'>,
  entries: readonly Entry[],
  busy: readonly BusyPool[],
  share: number,
): Sizes {
  const roleSizes = new Map(
    Object.entries(settings.roles ?? {}).flatMap(([role, { size }]) =>
      size === undefined ? [] : [[role, size] as const],
    ),
  );
  const claimOf = (entry: Entry, pool?: BusyPool): Claim => {
    const ofRole = pool && roleSizes.get(pool.role);
    const own = ofRole ?? entry.size;
    return {
      database: entry.name,
      role: ofRole === undefined ? undefined : pool?.role,
      rank: own !== undefined ? 'own size' : pool ? 'busy' : 'quiet',
      wanted: own ?? settings.size ?? DEFAULT_SIZE,
      size: Math.max(1, pool?.held ?? 0),
    };
  };
  const poolsOf = Map.groupBy(busy, ({ database }) => database);
  // A read route counts once it is busy, because it leads to the primary when no standby is left.
  const claims = entries.flatMap(
    (entry) =>
      poolsOf.get(entry.name)?.map((pool) => claimOf(entry, pool)) ??
      (entry.name === entry.dbname ? [claimOf(entry)] : []),
  );
  grow(claims, share);
  const smallest = (some: readonly Claim[]): number | undefined =>
    some.length > 0 ? Math.min(...some.map(({ size }) => size)) : undefined;
  const claimsOf = Map.groupBy(claims, ({ database }) => database);
  return {
    databases: new Map(
      entries.map(({ name }) => {
        const own = claimsOf.get(name) ?? [];
        const size = smallest(own.filter(({ role }) => role === undefined)) ?? smallest(own) ?? 1;
        return [name, { size, limit: Math.max(1, sum(own.map((one) => one.size))) }];
      }),
    ),
    roles: new Map(
      [...roleSizes].map(([role, size]) => [
        role,
        smallest(claims.filter((one) => one.role === role)) ?? size,
      ]),
    ),
    needed: sum(
      claims.map(({ rank, wanted }) => (rank === 'own size' || settings.size ? wanted : 1)),
    ),
  };
}

/** Enlarges the pools of each rank in step, for as long as the share lasts. */
function grow(claims: readonly Claim[], share: number): void {
  const quiet = claims.filter(({ rank }) => rank === 'quiet').length;
  // Hundreds of unused databases must not reduce the busy ones to one connection each.
  const uncounted = quiet > share ? quiet - Math.floor(share / 2) : 0;
  let left = share + uncounted - sum(claims.map(({ size }) => size));
  for (const rank of RANKS) {
    const ranked = claims.filter((one) => one.rank === rank);
    for (let level = 2; ranked.some(({ wanted }) => wanted >= level); level++) {
      const growing = ranked.filter(({ size, wanted }) => size < level && level <= wanted);
      if (growing.length > left) break;
      for (const claim of growing) claim.size = level;
      left -= growing.length;
    }
  }
}

const sum = (numbers: readonly number[]): number => numbers.reduce((all, one) => all + one, 0);
