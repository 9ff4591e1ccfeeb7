/** Says which of this machine's pools keep their clients waiting, and why. Pure. */
import type { PoolShortage, StarvedPool } from '../../protocol/machine-services.ts';
import {
  type Allotment,
  allotmentsOf,
  isAtLimit,
  mostOf,
  type SizingFacts,
  takenBy,
} from './pool-sizes.ts';
import { type PoolUsage, sum } from './usage.ts';

/** A pool counts as starved after this wait, which is longer than it takes to move connections between machines. */
const STARVED_SECONDS = 5;
const MOST_POOLS = 5;
const MOST_HOLDERS = 3;

/** @param isQueueFull this machine's login queue holds logins back */
export function starvedPools(facts: SizingFacts, isQueueFull = false): StarvedPool[] {
  const all = allotmentsOf(facts);
  return all
    .filter(({ machine }) => machine === facts.own)
    .flatMap((allotment) =>
      allotment.pools
        .filter(({ waitSeconds, isPaused }) => waitSeconds >= STARVED_SECONDS && !isPaused)
        .map((pool) => {
          const { database, role, waiting, waitSeconds, servers } = pool;
          const cause = causeOf(facts, all, allotment, pool, isQueueFull);
          return { database, role, waiting, waitSeconds, servers, ...cause };
        }),
    )
    .sort((one, other) => other.waitSeconds - one.waitSeconds)
    .slice(0, MOST_POOLS);
}

function causeOf(
  facts: SizingFacts,
  all: readonly Allotment[],
  own: Allotment,
  pool: PoolUsage,
  isQueueFull: boolean,
): Pick<StarvedPool, 'cause' | 'why'> {
  const limit = reachedConnectionLimit(facts, all, own, pool);
  if (limit !== null) return { cause: 'size', why: limit };
  if (!isAtLimit(facts, own, pool) && !(isQueueFull && pool.isLoggingIn))
    return { cause: 'login', why: 'PgBouncer cannot open a server connection' };
  const most = mostOf(facts, own.entry, pool);
  if (pool.servers >= most && !pool.isLoggingIn)
    return { cause: 'size', why: `its size is ${most}` };
  const holders = all
    .filter((one) => takenBy(one) > 0)
    .toSorted((one, other) => takenBy(other) - takenBy(one))
    .slice(0, MOST_HOLDERS)
    .map(holderText);
  const why = `max_connections and the direct clients leave ${facts.budget} connections for all pools, and ${holders.join(', ')}`;
  return { cause: 'budget', why };
}

function reachedConnectionLimit(
  { limitShares }: SizingFacts,
  all: readonly Allotment[],
  { machine, entry, servers }: Allotment,
  { role }: PoolUsage,
): string | null {
  const shares = limitShares?.get(machine);
  const [ofDatabase, ofRole] = [shares?.entries.get(entry.name)?.most, shares?.roles.get(role)];
  const text = (name: string, share: number): string =>
    `the CONNECTION LIMIT of ${name} leaves ${share} for this machine`;
  if (ofDatabase !== undefined && servers >= ofDatabase) return text(entry.dbname, ofDatabase);
  const pools = all.flatMap((one) => (one.machine === machine ? one.pools : []));
  const used = sum(pools.map((one) => (one.role === role ? one.servers : 0)));
  return ofRole !== undefined && used >= ofRole ? text(role, ofRole) : null;
}

function holderText(one: Allotment): string {
  const { machine, entry, pools, servers } = one;
  const roles = pools.filter(({ active }) => active > 0).map(({ role }) => role);
  const name = `${entry.name} on ${machine}`;
  return takenBy(one) > 2 * servers
    ? `${name} keeps ${takenBy(one)} although it uses ${servers}`
    : `${name} has ${servers}${roles.length > 0 ? ` (${roles.join(', ')})` : ''}`;
}

/** The sizes in the settings do not fit, or there are more busy pools than connections. */
export function shortageOf(facts: SizingFacts): PoolShortage | undefined {
  const { budget, entries, size = 0 } = facts;
  const chosen = entries.map((one) => (one.name === one.dbname ? (one.size ?? 0) : 0));
  const busy = allotmentsOf(facts)
    .filter(({ entry }) => entry.size === undefined)
    .flatMap(({ claims }) => claims.filter(({ demand }) => demand > 0));
  const needed = Math.max(size, sum(chosen) + busy.length);
  return needed > budget ? { needed, share: budget } : undefined;
}
