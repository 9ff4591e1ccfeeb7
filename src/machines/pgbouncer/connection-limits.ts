/**
 * Divides each `CONNECTION LIMIT` among the machines. PostgreSQL counts all sessions of a database or a role together,
 * and PgBouncer fails a pool's clients if its first login is refused. Pure.
 */
import { divide, type MachineClaim, machineShares } from './machine-shares.ts';
import type { EntryShare, LimitShares, SizingFacts } from './pool-sizes.ts';
import { connectedIn, demandOf, type PoolerUsage, type PoolUsage, sum } from './usage.ts';

export interface ConnectionLimit {
  readonly database?: string;
  readonly role?: string;
  readonly most: number;
  /** Those that count towards it on the primary, including the pools' connections. */
  readonly sessions: number;
}

/** Under a limit of this size or more, one connection stays free, because a closed one counts until its process has exited. */
const LARGE_LIMIT = 10;
/** Not every version of PgBouncer shows a role's limit, so the other machines get this long to lower theirs. */
const LOWERING_MS = 3000;
/** The server and the poolers are not read at the same moment, so one high count of direct sessions proves nothing. */
export const DIRECT_SAMPLES = 3;

type Facts = Pick<SizingFacts, 'budget' | 'entries' | 'own' | 'poolers' | 'demand'>;
type Covers = (pool: PoolUsage) => boolean;

interface RoleLimit {
  readonly most: number;
  /** Since when its clients have waited although it could have more. */
  readonly lacksSince?: number;
}

export class ConnectionLimits {
  #direct = new Map<string, readonly number[]>();
  /** This machine's `max_user_connections`, by role. */
  #roles = new Map<string, RoleLimit>();

  /** @returns by machine */
  divide(facts: Facts, limits: readonly ConnectionLimit[], now: number): Map<string, LimitShares> {
    const totals = this.#leftToPools(facts, limits);
    const ofEntries = new Map<string, Map<string, number>>();
    const ofRoles = new Map<string, Map<string, number>>();
    for (const { database, role, total } of totals)
      if (role !== undefined)
        ofRoles.set(
          role,
          sharesOf(facts, total, (one) => one.role === role),
        );
      // The read route leads to other servers, which count by themselves.
      else
        for (const { name } of facts.entries.filter(({ dbname }) => dbname === database))
          ofEntries.set(
            name,
            sharesOf(facts, total, (one) => one.database === name, name),
          );
    this.#followRoles(facts, ofRoles, now);
    if (totals.length === 0) return new Map();
    for (const [role, { most }] of this.#roles) ofRoles.get(role)?.set(facts.own, most);
    return new Map(
      facts.poolers.map((pooler) => [pooler.machine, sharesOn(facts, pooler, ofEntries, ofRoles)]),
    );
  }

  /** Leaves out a limit that the budget keeps anyway. */
  #leftToPools({ entries, poolers, budget }: Facts, limits: readonly ConnectionLimit[]) {
    const readRoutes = new Set(entries.flatMap((one) => (one.name === one.dbname ? [] : one.name)));
    const onPrimary = poolers
      .flatMap(({ pools }) => pools)
      .filter((one) => !readRoutes.has(one.database));
    const before = this.#direct;
    this.#direct = new Map();
    return limits.flatMap((limit) => {
      const { database, role, most, sessions } = limit;
      const pools = onPrimary.filter((one) => one.role === role || one.database === database);
      const key = JSON.stringify([database, role]);
      const counted = Math.max(0, sessions - sum(pools.map(connectedIn)));
      const samples = [...(before.get(key) ?? []), counted].slice(-DIRECT_SAMPLES);
      this.#direct.set(key, samples);
      const total = most - Math.min(...samples) - Number(most >= LARGE_LIMIT);
      return total > budget ? [] : { ...limit, total };
    });
  }

  /** Each change needs a reload, so a role's limit falls to its share at once, but rises only for waiting clients. */
  #followRoles(
    { own, poolers }: Facts,
    ofRoles: ReadonlyMap<string, ReadonlyMap<string, number>>,
    now: number,
  ): void {
    const pools = poolers.find(({ machine }) => machine === own)?.pools ?? [];
    const next = (role: string, share: number): RoleLimit => {
      const { most = share, lacksSince = now } = this.#roles.get(role) ?? {};
      if (share <= most) return { most: share };
      if (!pools.some((one) => one.role === role && one.waiting > 0)) return { most };
      return now - lacksSince >= LOWERING_MS ? { most: share } : { most, lacksSince };
    };
    this.#roles = new Map(
      [...ofRoles].map(([role, shares]) => [role, next(role, shares.get(own) ?? 1)]),
    );
  }
}

/** @param entry its limit shows what another machine may open */
function sharesOf(facts: Facts, total: number, covers: Covers, entry = ''): Map<string, number> {
  const claims = facts.poolers.map(({ machine, pools: all, limits }): MachineClaim => {
    const pools = all.filter(covers);
    return {
      machine,
      demand: sum(pools.map((pool) => demandOf(facts.demand, machine, pool))),
      held: Math.max(sum(pools.map(({ servers }) => servers)), limits.get(entry)?.limit ?? 0),
    };
  });
  return machineShares(total, claims, facts.own);
}

/** A busy pool never yields a connection, so a role's share is divided further among its pools on the machine. */
function sharesOn(
  { demand, entries }: Facts,
  { machine, pools }: PoolerUsage,
  ofEntries: ReadonlyMap<string, ReadonlyMap<string, number>>,
  ofRoles: ReadonlyMap<string, ReadonlyMap<string, number>>,
): LimitShares {
  const roles = new Map([...ofRoles].map(([role, shares]) => [role, shares.get(machine) ?? 1]));
  const parts = [...roles].flatMap(([role, share]) => {
    const busy = pools.filter((one) => one.role === role && demandOf(demand, machine, one) > 0);
    const sizes = divide(
      share,
      busy.map((one) => demandOf(demand, machine, one)),
    );
    return busy.map(({ database }, index) => ({ database, role, size: sizes[index] ?? 1 }));
  });
  const shareOf = (name: string): EntryShare => ({
    most: ofEntries.get(name)?.get(machine),
    roles: new Map(parts.flatMap((one) => (one.database === name ? [[one.role, one.size]] : []))),
  });
  return { roles, entries: new Map(entries.map(({ name }) => [name, shareOf(name)])) };
}
