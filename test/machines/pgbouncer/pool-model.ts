/** PgBouncers that keep their limits as the real one does, each with the decisions of its tenure-machine. */
import {
  type ConnectionLimit,
  ConnectionLimits,
} from '../../../src/machines/pgbouncer/connection-limits.ts';
import {
  type Entry,
  oversized,
  poolSizes,
  type SizingFacts,
} from '../../../src/machines/pgbouncer/pool-sizes.ts';
import { queueSize } from '../../../src/machines/pgbouncer/queue-size.ts';
import { starvedPools } from '../../../src/machines/pgbouncer/starvation.ts';
import {
  type Demand,
  type Limits,
  type PoolerUsage,
  rememberDemand,
  sum,
} from '../../../src/machines/pgbouncer/usage.ts';

/** What the login queues admit beyond the budget. */
export const QUEUE_MARGIN = 12;

export interface ModelPool {
  readonly database: string;
  readonly role: string;
  /** The clients that are always in a transaction or waiting for one. */
  busy: number;
  /** Its transactions do not end, so it gives no connection back. */
  isStuck?: boolean;
  servers: number;
  waitSeconds: number;
}

export class ModelMachine {
  readonly name: string;
  readonly pools: ModelPool[] = [];
  limits: ReadonlyMap<string, Limits> = new Map();
  roles: ReadonlyMap<string, number> = new Map();
  /** `max_user_connections`, by role. */
  roleLimits: ReadonlyMap<string, number> = new Map();
  /** The size of its login queue. The model does not enforce it. */
  queue = 0;
  readonly connectionLimits = new ConnectionLimits();
  demand: Demand = new Map();
  /** Whether its tenure-machine runs. */
  decides = true;
  reloads = 0;

  constructor(name: string) {
    this.name = name;
  }

  pool(database: string, role: string): ModelPool {
    const found = this.pools.find((one) => one.database === database && one.role === role);
    if (found) return found;
    const pool = { database, role, busy: 0, servers: 0, waitSeconds: 0 };
    this.pools.push(pool);
    return pool;
  }

  /** A pool opens connections up to its size and its entry's limit, and evicts other roles' idle ones for that. */
  serve(): void {
    for (let isOpening = true; isOpening;) {
      isOpening = false;
      for (const pool of this.pools) {
        const { size = 0, limit = 0 } = this.limits.get(pool.database) ?? {};
        if (pool.servers >= Math.min(pool.busy, this.roles.get(pool.role) ?? size)) continue;
        const siblings = this.pools.filter(({ database }) => database === pool.database);
        const isFull = (): boolean => sum(siblings.map(({ servers }) => servers)) >= limit;
        for (const one of siblings) while (isFull() && one.servers > one.busy) one.servers--;
        const ofRole = this.pools.filter(({ role }) => role === pool.role);
        const isRoleFull = (): boolean =>
          sum(ofRole.map(({ servers }) => servers)) >= (this.roleLimits.get(pool.role) ?? Infinity);
        for (const one of ofRole) while (isRoleFull() && one.servers > one.busy) one.servers--;
        if (isFull() || isRoleFull()) continue;
        pool.servers++;
        isOpening = true;
      }
    }
  }

  reconnect(databases: readonly string[]): void {
    for (const pool of this.pools)
      if (databases.includes(pool.database) && !pool.isStuck) pool.servers = 0;
  }

  get usage(): PoolerUsage {
    const pools = this.pools.map((pool) => ({
      ...pool,
      isSession: false,
      isPaused: false,
      isLoggingIn: false,
      clients: pool.busy + 1,
      active: Math.min(pool.busy, pool.servers),
      waiting: Math.max(0, pool.busy - pool.servers),
    }));
    return { machine: this.name, pools, limits: this.limits };
  }
}

export class ModelCluster {
  readonly machines: ModelMachine[];
  readonly #settings: Pick<SizingFacts, 'budget' | 'size' | 'roleSizes' | 'entries'>;
  readonly #limits: readonly Omit<ConnectionLimit, 'sessions'>[];
  /** The direct sessions that count towards each `CONNECTION LIMIT`. */
  direct = 0;
  #now = 0;

  constructor(
    machines: number,
    databases: readonly (string | Entry)[],
    settings: Partial<SizingFacts> & Pick<SizingFacts, 'budget'>,
    limits: readonly Omit<ConnectionLimit, 'sessions'>[] = [],
  ) {
    this.#limits = limits;
    this.machines = Array.from({ length: machines }, (_, at) => new ModelMachine(`db${at + 1}`));
    const entries = databases.map((one) =>
      typeof one === 'string' ? { name: one, dbname: one } : one,
    );
    this.#settings = { size: undefined, roleSizes: new Map(), entries, ...settings };
    this.run(1);
  }

  get first(): ModelMachine {
    return this.machines[0] as ModelMachine;
  }

  get pools(): ModelPool[] {
    return this.machines.flatMap(({ pools }) => pools);
  }

  get connections(): number {
    return sum(this.pools.map(({ servers }) => servers));
  }

  /** @param check runs after each decision, when the clients have taken all that it allows */
  run(seconds: number, check?: () => void): void {
    for (let second = 0; second < seconds; second++) {
      this.#now += 1000;
      for (const machine of this.machines) machine.serve();
      for (const machine of this.machines.filter(({ decides }) => decides)) {
        this.#decide(machine);
        machine.serve();
        check?.();
      }
      for (const pool of this.pools)
        pool.waitSeconds = pool.busy > pool.servers ? pool.waitSeconds + 1 : 0;
    }
  }

  starved(machine: ModelMachine) {
    return starvedPools(this.#factsOf(machine));
  }

  /** A `CONNECTION LIMIT` of the model covers all its pools. */
  #factsOf({ name, demand, connectionLimits }: ModelMachine): SizingFacts {
    const poolers = this.machines.map(({ usage }) => usage);
    const facts = { ...this.#settings, own: name, poolers, demand, isNew: false };
    const limits = this.#limits.map((one) => ({
      ...one,
      sessions: this.connections + this.direct,
    }));
    return { ...facts, limitShares: connectionLimits.divide(facts, limits, this.#now) };
  }

  #decide(machine: ModelMachine): void {
    machine.demand = rememberDemand(machine.demand, this.#factsOf(machine).poolers, this.#now);
    const facts = this.#factsOf(machine);
    const sizing = poolSizes(facts);
    machine.queue = queueSize(facts, sizing, facts.budget + QUEUE_MARGIN).connections;
    machine.roleLimits = sizing.roleLimits ?? new Map();
    machine.reconnect(sizing.unneeded);
    const roles = sizing.changes ? sizing.roles : machine.roles;
    const text = (...maps: ReadonlyMap<string, unknown>[]) =>
      JSON.stringify(maps.map((one) => [...one]));
    if (text(sizing.databases, roles) === text(machine.limits, machine.roles)) return;
    [machine.limits, machine.roles] = [sizing.databases, roles];
    machine.reloads++;
    machine.reconnect(oversized(machine.usage, { databases: sizing.databases, roles }));
  }
}
