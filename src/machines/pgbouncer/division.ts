/** Observes all machines' pools, and keeps this machine's part of the budget. pool-sizes.ts decides. */
import { isDeepStrictEqual } from 'node:util';
import { clock } from '../../base/clock.ts';
import { pollUntil } from '../../base/wait.ts';
import { isOwnName, type PoolSettings } from '../../config/schema/pools.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { PoolsHealth } from '../../protocol/machine-services.ts';
import type { Machine } from '../settings.ts';
import { budgetOf, ceilingOf } from './budget.ts';
import type { Catalog } from './catalog.ts';
import { QUERY_MS } from './connection.ts';
import { ConnectionLimits, DIRECT_SAMPLES } from './connection-limits.ts';
import { type Peer, PeerPoolers } from './peers.ts';
import type { PoolRules } from './pool-files.ts';
import {
  allotmentsOf,
  poolSizes,
  type Sizes,
  type Sizing,
  type SizingFacts,
} from './pool-sizes.ts';
import { type QueueSize, queueSize } from './queue-size.ts';
import { shortageOf, starvedPools } from './starvation.ts';
import {
  connectedIn,
  type Demand,
  demandOf,
  entryOf,
  type PoolerUsage,
  rememberDemand,
  sum,
} from './usage.ts';

/** An advisory lock in the lookup database, which nothing else uses. */
const LOCK = 1;
const LOCK_WAIT = { limitMs: 2000, everyMs: 50 };
/**
 * With more entries than this, summed over all machines, it is costly to read all limits and to divide the budget. A decision
 * that changes nothing then stands for `STANDS_MS`, unless its grounds change.
 */
const MANY_ENTRIES = 500;
const STANDS_MS = 10_000;

export interface DivisionInput {
  readonly settings: PoolSettings;
  readonly rules: PoolRules;
  readonly catalog: Catalog;
  /** All database machines. */
  readonly machines: readonly Peer[];
  readonly usage: PoolerUsage;
  /** Null: the primary has not answered in this step. */
  readonly primary: PoolerConnection | null;
  /** The pools connect through the login queue. */
  readonly isQueued: boolean;
}

export interface DivisionActs {
  sizeQueue(size: QueueSize | null): Promise<void>;
  /** Closes the idle connections of `unneeded`, and gives PgBouncer the sizes. @returns false if that is put off */
  load(sizes: Sizes, unneeded: readonly string[], queue: QueueSize | null): Promise<boolean>;
}

type Decision = Sizing & { readonly queue: QueueSize | null };

interface Observation {
  readonly facts: SizingFacts;
  readonly ceiling: number;
}

export class Division {
  health: Pick<PoolsHealth, 'shortage' | 'starved'> = {};
  readonly #name: string;
  readonly #peers: PeerPoolers;
  readonly #limits = new ConnectionLimits();
  #demand: Demand = new Map();
  #outside: number[] = [];
  #applied = '';
  #roles: Sizes['roles'] = new Map();
  #standing: {
    readonly decision: Decision;
    readonly grounds: unknown;
    readonly until: number;
  } | null = null;

  constructor(machine: Machine) {
    this.#name = machine.name;
    this.#peers = new PeerPoolers(machine);
  }

  async step(input: DivisionInput, acts: DivisionActs): Promise<void> {
    const { settings, rules, primary } = input;
    const chosen = JSON.stringify([settings, rules.size, rules.entries[0]?.most]);
    const decide = (): Promise<Decision> => this.#decide(input, chosen !== this.#applied);
    const load = async (decision: Decision): Promise<void> => {
      const { databases, roles, roleLimits, changes, unneeded, queue } = decision;
      if (changes) this.#roles = roles;
      if (await acts.load({ databases, roles: this.#roles, roleLimits }, unneeded, queue))
        this.#applied = chosen;
    };
    const decision = await decide();
    // First, because clients may be waiting in the queue, and it needs neither the lock nor a reload.
    await acts.sizeQueue(decision.queue);
    if (decision.grows && primary !== null)
      await whileLocked(primary, async () => load(await decide()));
    else await load(decision);
  }

  close(): void {
    this.#peers.close();
  }

  async #decide(input: DivisionInput, isNew: boolean): Promise<Decision> {
    const standing = this.#standing;
    if (standing !== null && !isNew && clock.now() < standing.until) {
      const grounds = groundsOf(input, await this.#observe(input, isNew, true));
      if (isDeepStrictEqual(grounds, standing.grounds)) return standing.decision;
    }
    const observation = await this.#observe(input, isNew, false);
    const { facts, ceiling } = observation;
    const sizing = poolSizes(facts);
    const queue = input.isQueued ? queueSize(facts, sizing, ceiling) : null;
    this.health = { shortage: shortageOf(facts), starved: starvedPools(facts, queue?.isFull) };
    const decision = { ...sizing, queue };
    const stands =
      facts.entries.length * input.machines.length > MANY_ENTRIES &&
      !sizing.changes &&
      sizing.unneeded.length === 0 &&
      facts.poolers.every(({ pools }) => pools.every(({ waiting }) => waiting === 0));
    this.#standing = stands
      ? { decision, grounds: groundsOf(input, observation), until: clock.now() + STANDS_MS }
      : null;
    return decision;
  }

  /** @param keepsLimits the other machines' limits are not read again */
  async #observe(input: DivisionInput, isNew: boolean, keepsLimits: boolean): Promise<Observation> {
    const { settings, rules, catalog, machines, usage, primary } = input;
    const peers = await this.#peers.read(
      machines.filter(({ name }) => name !== this.#name),
      keepsLimits,
    );
    const poolers = [usage, ...peers].toSorted((a, b) => (a.machine < b.machine ? -1 : 1));
    this.#demand = rememberDemand(this.#demand, poolers, clock.now());
    const seen = { ...rules, budget: 0, own: this.#name, poolers, demand: this.#demand, isNew };
    const used = new Set(poolers.flatMap(({ pools }) => pools.map((one) => entryOf(one.database))));
    const entries = rules.entries.filter(({ name }) => used.has(name));
    const pooled = sum(
      allotmentsOf({ ...seen, entries }).flatMap(({ pools }) => pools.map(connectedIn)),
    );
    // An earlier catalog's counts of sessions say nothing about the present.
    const isCurrent = primary !== null;
    const counted = isCurrent ? catalog.sessions - pooled : 0;
    this.#outside = [...this.#outside, counted].slice(-DIRECT_SAMPLES);
    const server = { ...catalog, outside: Math.min(...this.#outside) };
    const budget = budgetOf(server, machines.length, settings.direct_connections);
    const limits = catalog.connectionLimits.map((one) =>
      isCurrent ? one : { ...one, sessions: 0 },
    );
    const limitShares = this.#limits.divide({ ...seen, budget }, limits, clock.now());
    return { facts: { ...seen, budget, limitShares }, ceiling: ceilingOf(server, budget) };
  }
}

/**
 * All that a decision depends on, except the other machines' limits. Those rise only for new settings or for waiting clients,
 * and the connections that the clients then get show in their pools.
 */
function groundsOf(
  { rules, usage, isQueued }: DivisionInput,
  { facts, ceiling }: Observation,
): unknown {
  const poolers = facts.poolers.map(({ machine, pools }) => ({
    machine,
    pools: pools
      .filter(({ database }) => !isOwnName(database))
      .map((pool) => ({
        ...pool,
        clients: 0,
        active: pool.isSession ? pool.active : 0,
        demand: demandOf(facts.demand, machine, pool),
      })),
  }));
  return [rules, usage.limits, isQueued, facts.budget, facts.limitShares, ceiling, poolers];
}

/**
 * Keeps two machines from taking the same free connections. The work is done even without the lock, because a frozen
 * machine may hold it, and the next step corrects limits that are too high.
 */
async function whileLocked(primary: PoolerConnection, work: () => Promise<void>): Promise<void> {
  const ask = async (name: string): Promise<boolean> =>
    (await primary.query(`SELECT ${name}(${LOCK}) AS done`, QUERY_MS))[0]?.done === 't';
  const isLocked = await pollUntil(clock, LOCK_WAIT, () => ask('pg_try_advisory_lock')).catch(
    () => false,
  );
  try {
    await work();
  } finally {
    // A session that has ended holds no lock.
    if (isLocked) await ask('pg_advisory_unlock').catch(() => false);
  }
}
