/** Observes all machines' pools, and keeps this machine's part of the budget. pool-sizes.ts decides. */
import { clock } from '../../base/clock.ts';
import { pollUntil } from '../../base/wait.ts';
import type { PoolSettings } from '../../config/schema/pools.ts';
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
import { connectedIn, type Demand, type PoolerUsage, rememberDemand, sum } from './usage.ts';

/** An advisory lock in the lookup database, which nothing else uses. */
const LOCK = 1;
const LOCK_WAIT = { limitMs: 2000, everyMs: 50 };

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

export class Division {
  health: Pick<PoolsHealth, 'shortage' | 'starved'> = {};
  readonly #name: string;
  readonly #peers: PeerPoolers;
  readonly #limits = new ConnectionLimits();
  #demand: Demand = new Map();
  #outside: number[] = [];
  #applied = '';
  #roles: Sizes['roles'] = new Map();

  constructor(machine: Machine) {
    this.#name = machine.name;
    this.#peers = new PeerPoolers(machine);
  }

  async step(input: DivisionInput, acts: DivisionActs): Promise<void> {
    const { settings, rules, primary } = input;
    const chosen = JSON.stringify([settings, rules.size, rules.entries[0]?.most]);
    const decide = async (): Promise<Decision> => {
      const { facts, ceiling } = await this.#observe(input, chosen !== this.#applied);
      const sizing = poolSizes(facts);
      const queue = input.isQueued ? queueSize(facts, sizing, ceiling) : null;
      this.health = { shortage: shortageOf(facts), starved: starvedPools(facts, queue?.isFull) };
      return { ...sizing, queue };
    };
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

  async #observe(
    input: DivisionInput,
    isNew: boolean,
  ): Promise<{ readonly facts: SizingFacts; readonly ceiling: number }> {
    const { settings, rules, catalog, machines, usage, primary } = input;
    const peers = await this.#peers.read(machines.filter(({ name }) => name !== this.#name));
    const poolers = [usage, ...peers].toSorted((a, b) => (a.machine < b.machine ? -1 : 1));
    this.#demand = rememberDemand(this.#demand, poolers, clock.now());
    const seen = { ...rules, budget: 0, own: this.#name, poolers, demand: this.#demand, isNew };
    const pooled = sum(allotmentsOf(seen).flatMap(({ pools }) => pools.map(connectedIn)));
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
