/**
 * Decides the limits of this machine's pools. Pure. docs/design/pools.md has the promises.
 *
 * The budget is the number of server connections that all pools of the cluster may have. PgBouncer cannot limit its
 * total, so each entry of `[databases]` gets a limit, and the limits on all machines add up to the budget. PgBouncer
 * enforces them by itself, so they also hold in a burst and while tenure-machine is down.
 *
 * Every machine sees all pools and computes the same fair shares. A machine lowers its own limits when any pool lacks
 * its share, and raises them only by what the other machines have given up.
 */
import type { OwnPoolSettings } from '../../config/schema/pools.ts';
import { type Claim, fairShares, type Share } from './fair-shares.ts';
import {
  type Demand,
  demandOf,
  entryOf,
  type Limits,
  type PoolerUsage,
  type PoolUsage,
  sum,
} from './usage.ts';

/**
 * PgBouncer's default pool size. A pool in session mode cannot give connections back, so it gets at most this many
 * unless it has a size of its own.
 */
export const DEFAULT_SIZE = 20;
/** No pool gets this part of the budget, so that a rarely used database can open a connection at any time. */
const SPARE_PART = 1 / 20;
/** A pool does not grow by less than this part, because PgBouncer before 1.24 renews all connections at a reload. */
const LEAST_GROWTH = 1 / 10;
/**
 * An entry with at least this many connections keeps one free. A role that has none can then connect without waiting
 * for new limits.
 */
const LARGE_ENTRY = 10;

/** An entry of `[databases]`. */
export interface Entry extends OwnPoolSettings {
  readonly name: string;
  /** The database in PostgreSQL. It differs from the name on the read route. */
  readonly dbname: string;
  /** A limit that holds whatever the sizes are. */
  readonly most?: number;
  /** Such limits for single pools, by role. */
  readonly mostOfRoles?: ReadonlyMap<string, number>;
}

/** What a `CONNECTION LIMIT` leaves to an entry on one machine. */
export interface EntryShare {
  /** By the database's limit. */
  readonly most: number | undefined;
  /** For the pools of the roles that have a limit. */
  readonly roles: ReadonlyMap<string, number>;
}

/** One machine's shares of the limits of databases and roles. connection-limits.ts computes them. */
export interface LimitShares {
  readonly entries: ReadonlyMap<string, EntryShare>;
  /** For all pools of a role together. */
  readonly roles: ReadonlyMap<string, number>;
}

export interface SizingFacts {
  readonly budget: number;
  /** The size of the pools that have none of their own. */
  readonly size: number | undefined;
  readonly roleSizes: ReadonlyMap<string, number>;
  readonly entries: readonly Entry[];
  /** By machine. */
  readonly limitShares?: ReadonlyMap<string, LimitShares>;
  /** This machine's name. */
  readonly own: string;
  /** The PgBouncers of all machines, in the same order on each machine. */
  readonly poolers: readonly PoolerUsage[];
  readonly demand: Demand;
  /** The settings have changed, so all limits are set anew. */
  readonly isNew: boolean;
}

export interface Sizes {
  /** For every entry. */
  readonly databases: ReadonlyMap<string, Limits>;
  /** For the roles that have a size of their own. */
  readonly roles: ReadonlyMap<string, number>;
  /** For the roles that have a `CONNECTION LIMIT`. Each holds for all the role's pools together. */
  readonly roleLimits?: ReadonlyMap<string, number> | undefined;
}

export interface Sizing extends Sizes {
  /** Whether any limit of this machine was decided anew. The roles' sizes are applied only then. */
  readonly changes: boolean;
  /** Whether a limit rises, and so takes free connections that another machine could take at the same time. */
  readonly grows: boolean;
  /** The databases whose idle connections must be closed. */
  readonly unneeded: readonly string[];
}

interface PoolClaim extends Claim {
  readonly pool?: PoolUsage;
  /** Set only if the role has a size of its own. */
  readonly role?: string | undefined;
}

/** One entry on one machine. */
export interface Allotment {
  readonly machine: string;
  readonly entry: Entry;
  readonly pools: readonly PoolUsage[];
  readonly present: Limits | undefined;
  /** Its open connections. */
  readonly servers: number;
  readonly claims: readonly PoolClaim[];
}

interface Planned extends Allotment {
  /** Its fair share of the budget. */
  readonly target: number;
  /** How many connections its pools with waiting clients lack of their shares. */
  readonly lacks: number;
  /** Its present limits allow more than a `CONNECTION LIMIT` leaves to it. */
  readonly exceeds: boolean;
}

export function poolSizes(facts: SizingFacts): Sizing {
  const { budget, own, isNew } = facts;
  const usable = budget - Math.floor(budget * SPARE_PART);
  const all = withTargets(facts, usable);
  const lacking = sum(all.map(({ lacks }) => lacks));
  const isShort = (taken: number): boolean =>
    taken > budget || (lacking > 0 && taken + lacking > usable);
  // Closing idle connections needs no reload, so that comes first.
  const unneeded = isShort(sum(all.map((one) => takenBy(one))))
    ? all.filter(({ servers, target }) => servers > 0 && target === 0)
    : [];
  const kept = (one: Planned, limit?: number): number =>
    takenBy(unneeded.includes(one) ? { ...one, servers: 0 } : one, limit);
  const mustShrink = isShort(sum(all.map((one) => kept(one))));

  // Each limit that is due first drops to its target, if it is above that. The free connections are then handed out.
  const mine = all.filter(({ machine }) => machine === own);
  const isDue = ({ present, lacks, target, exceeds }: Planned): boolean =>
    isNew ||
    exceeds ||
    present === undefined ||
    lacks > 0 ||
    (mustShrink && present.limit > Math.max(1, target));
  const due = mine.filter(isDue);
  const limits = new Map(
    due.map((one) => [one, Math.max(1, Math.min(one.target, one.present?.limit ?? 1))]),
  );
  const taken = all.map((one) => (one.machine === own ? kept(one, limits.get(one)) : takenBy(one)));
  const grows = raise(limits, usable - sum(taken), kept);

  const shares = mine.map((one) => {
    const limit = limits.get(one);
    const next = limitsOf(facts, one, limit ?? one.present?.limit ?? 1);
    return { ...next, name: one.entry.name, limits: limit ? next : (one.present ?? next) };
  });
  return {
    databases: new Map(
      shares.map(({ name, limits: { size, limit } }) => [name, { size, limit }] as const),
    ),
    roles: roleSizesOf(
      facts,
      shares.flatMap(({ pools }) => pools),
    ),
    roleLimits: facts.limitShares?.get(own)?.roles,
    changes: due.length > 0,
    grows,
    unneeded: [
      ...new Set(
        unneeded.flatMap(({ machine, pools }) =>
          pools.flatMap(({ database, servers }) =>
            machine === own && servers > 0 ? database : [],
          ),
        ),
      ),
    ],
  };
}

/**
 * The connections that an entry has or may open. PgBouncer's lowest limit is 1, so an unused entry with that limit counts
 * only once it has its connection.
 */
export function takenBy(
  { servers, claims, present }: Allotment,
  limit = present?.limit ?? 1,
): number {
  return Math.max(servers, limit > 1 || claims.some(({ demand }) => demand > 0) ? limit : 0);
}

/**
 * Raises the limits towards their targets, each by one connection in turn, while `free` lasts.
 * @returns whether any limit has risen
 */
function raise(
  limits: Map<Planned, number>,
  free: number,
  taken: (one: Planned, limit: number) => number,
): boolean {
  let left = free;
  let hasRisen = false;
  const highest = Math.max(0, ...[...limits.keys()].map(({ target }) => target));
  for (let level = 2; level <= highest; level++)
    for (const [one, limit] of limits) {
      if (limit !== level - 1 || level > one.target) continue;
      const cost = taken(one, level) - taken(one, limit);
      if (cost > Math.max(0, left)) continue;
      limits.set(one, level);
      left -= cost;
      hasRisen = true;
    }
  return hasRisen;
}

/**
 * Lists each entry on each machine. An entry that has no limit on another machine is left out there: the operator has
 * written it, and its connections count as direct ones.
 */
export function allotmentsOf(facts: SizingFacts): Allotment[] {
  return facts.poolers.flatMap(({ machine, pools: all, limits }) => {
    const poolsOf = Map.groupBy(all, ({ database }) => entryOf(database));
    return facts.entries
      .filter(({ name }) => machine === facts.own || limits.has(name))
      .map((listed) => {
        const entry = withShare(listed, facts.limitShares?.get(machine)?.entries.get(listed.name));
        const pools = poolsOf.get(entry.name) ?? [];
        const servers = sum(pools.map((pool) => pool.servers));
        const claims = claimsOf(facts, machine, entry, pools);
        return { machine, entry, pools, present: limits.get(entry.name), servers, claims };
      });
  });
}

function withShare(entry: Entry, share: EntryShare | undefined): Entry {
  if (share === undefined) return entry;
  const most = share.most && Math.min(share.most, entry.most ?? share.most);
  return { ...entry, ...(most && { most }), mostOfRoles: share.roles };
}

function claimsOf(
  facts: SizingFacts,
  machine: string,
  entry: Entry,
  pools: readonly PoolUsage[],
): PoolClaim[] {
  const claims = pools.flatMap((pool): PoolClaim[] => {
    const demand = demandOf(facts.demand, machine, pool);
    if (demand === 0) return [];
    const role = facts.roleSizes.has(pool.role) ? pool.role : undefined;
    return [
      {
        group: role === undefined ? pools : pool,
        most: mostOf(facts, entry, pool),
        hasOwnSize: role !== undefined || entry.size !== undefined,
        demand,
        held: pool.isSession ? pool.active : 0,
        idle: 'room',
        pool,
        role,
      },
    ];
  });
  if (claims.length > 0) return claims;
  // An unused database gets room for a burst, but an unused read route gets none, because most are never used.
  const unused = entry.name === entry.dbname ? 'room' : 'nothing';
  return [
    {
      group: pools,
      most: mostOf(facts, entry),
      hasOwnSize: entry.size !== undefined,
      demand: 0,
      held: 0,
      idle: pools.some(({ servers }) => servers > 0) ? 'connections' : unused,
    },
  ];
}

/** The most connections that the settings allow a pool. */
export function mostOf(facts: SizingFacts, entry: Entry, pool?: PoolUsage): number {
  const { size, roleSizes } = facts;
  const chosen = (pool && roleSizes.get(pool.role)) ?? entry.size ?? size;
  const usual = pool?.isSession ? DEFAULT_SIZE : Number.POSITIVE_INFINITY;
  const limits = [chosen ?? usual, entry.most, pool && entry.mostOfRoles?.get(pool.role)];
  return Math.min(...limits.filter((limit) => limit !== undefined));
}

function withTargets(facts: SizingFacts, usable: number): Planned[] {
  const all = allotmentsOf(facts);
  const claims = all.flatMap((of) => of.claims.map((claim) => ({ ...claim, of })));
  const sharesOf = Map.groupBy(fairShares(claims, usable), ({ of }) => of);
  return all.map((one) => {
    const { entry, present, pools } = one;
    const ofBudget = sharesOf.get(one) ?? [];
    const total = sum(ofBudget.map(({ connections }) => connections));
    const target = Math.min(total, entry.most ?? total);
    const shares = target < total ? fairShares(one.claims, target) : ofBudget;
    const size = sizeOf(facts, entry, shares, target);
    const lacks = shares.map(({ pool, role, size: share }) => {
      if (pool === undefined || !isAtLimit(facts, one, pool)) return 0;
      const missing = (role === undefined ? Math.min(share, size) : share) - pool.servers;
      return missing >= pool.servers * LEAST_GROWTH ? missing : 0;
    });
    const crowdsOut = ({ role, servers }: PoolUsage): boolean =>
      servers > (entry.mostOfRoles?.get(role) ?? servers);
    const exceeds =
      present !== undefined &&
      (present.limit > (entry.most ?? present.limit) ||
        (present.size > size && pools.some(crowdsOut)));
    return { ...one, target, lacks: sum(lacks), exceeds };
  });
}

/** Whether the pool's clients wait because of a limit, and not for a login or a pause. */
export function isAtLimit(
  { roleSizes }: SizingFacts,
  { present, servers }: Allotment,
  pool: PoolUsage,
): boolean {
  if (present === undefined || pool.waiting === 0 || pool.isPaused || pool.isLoggingIn)
    return false;
  // Not every version of PgBouncer shows a role's size, so a role with its own size counts as limited from one
  // connection on.
  const size = roleSizes.has(pool.role) ? 1 : present.size;
  return servers >= present.limit || pool.servers >= size;
}

/**
 * Divides an entry's limit among its pools. Their sizes must add up to the limit, because within an entry PgBouncer
 * never takes a connection from a busy pool for another role.
 */
function limitsOf(
  facts: SizingFacts,
  { entry, claims }: Allotment,
  limit: number,
): Limits & { readonly pools: readonly (PoolClaim & Share)[] } {
  const pools = fairShares(claims, limit);
  return { size: sizeOf(facts, entry, pools, limit), limit, pools };
}

function sizeOf(
  facts: SizingFacts,
  entry: Entry,
  shares: readonly (PoolClaim & Share)[],
  limit: number,
): number {
  const most = mostOf(facts, entry);
  const sized = shares.filter(({ role, demand }) => role === undefined && demand > 0);
  const largest = sized.length > 0 ? Math.max(...sized.map(({ size }) => size)) : limit;
  const needsAll = sized.some(({ demand }) => demand === limit);
  const leavesOne = limit >= LARGE_ENTRY && limit < most && !needsAll;
  return Math.max(1, Math.min(largest, most, leavesOne ? limit - 1 : limit));
}

/** A role has one size in all databases. It is lowered if one of its pools could otherwise crowd out other roles. */
function roleSizesOf(
  { roleSizes }: SizingFacts,
  shares: readonly (PoolClaim & Share)[],
): Map<string, number> {
  return new Map(
    [...roleSizes].map(([role, most]) => {
      const limited = shares.filter((one) => one.role === role && one.size < one.demand);
      return [role, Math.min(most, ...limited.map(({ size }) => size))];
    }),
  );
}

/** The databases that have more connections than these sizes allow, apart from those of sessions. */
export function oversized({ pools }: PoolerUsage, { databases, roles }: Sizes): string[] {
  return [...Map.groupBy(pools, ({ database }) => database)].flatMap(([database, own]) => {
    const limits = databases.get(entryOf(database));
    if (limits === undefined) return [];
    const isFull = sum(own.map(({ servers }) => servers)) > limits.limit;
    const isLarger = ({ role, servers, isSession }: PoolUsage): boolean =>
      !isSession && servers > 0 && (isFull || servers > (roles.get(role) ?? limits.size));
    return own.some(isLarger) ? database : [];
  });
}
