/** Observes all machines' pools, and keeps this machine's part of the budget. pool-sizes.ts decides. */
import { clock } from '../../base/clock.ts';
import { pollUntil } from '../../base/wait.ts';
import type { PoolSettings } from '../../config/schema/pools.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { PoolsHealth } from '../../protocol/machine-services.ts';
import type { Machine } from '../settings.ts';
import { budgetOf } from './budget.ts';
import type { Catalog } from './catalog.ts';
import { QUERY_MS } from './connection.ts';
import { type Peer, PeerPoolers } from './peers.ts';
import type { PoolRules } from './pool-files.ts';
import {
  allotmentsOf,
  poolSizes,
  type Sizes,
  type Sizing,
  type SizingFacts,
} from './pool-sizes.ts';
import { shortageOf, starvedPools } from './starvation.ts';
import { type Demand, type PoolerUsage, rememberDemand, sum } from './usage.ts';

/** An advisory lock in the lookup database, which nothing else uses. */
const LOCK = 1;
const LOCK_WAIT = { limitMs: 2000, everyMs: 50 };
/** The server and the poolers are not read at the same moment, so one high count of other sessions proves nothing. */
const OUTSIDE_SAMPLES = 3;

export interface DivisionInput {
  readonly settings: PoolSettings;
  readonly rules: PoolRules;
  readonly catalog: Catalog;
  /** All database machines. */
  readonly machines: readonly Peer[];
  readonly usage: PoolerUsage;
  /** Null: the primary has not answered in this step. */
  readonly primary: PoolerConnection | null;
}

export class Division {
  health: Pick<PoolsHealth, 'shortage' | 'starved'> = {};
  readonly #name: string;
  readonly #peers: PeerPoolers;
  #demand: Demand = new Map();
  #outside: number[] = [];
  #applied = '';
  #roles: Sizes['roles'] = new Map();

  constructor(machine: Machine) {
    this.#name = machine.name;
    this.#peers = new PeerPoolers(machine);
  }

  /** @param apply loads the sizes into PgBouncer, and closes the idle connections of `unneeded` */
  async step(
    input: DivisionInput,
    apply: (sizes: Sizes, unneeded: readonly string[]) => Promise<void>,
  ): Promise<void> {
    const { settings, rules, primary } = input;
    const chosen = JSON.stringify([settings, rules.size, rules.entries[0]?.most]);
    const decide = async (): Promise<Sizing> => {
      const facts = await this.#observe(input, chosen !== this.#applied);
      this.health = { shortage: shortageOf(facts), starved: starvedPools(facts) };
      return poolSizes(facts);
    };
    const act = ({ databases, roles, changes, unneeded }: Sizing): Promise<void> => {
      if (changes) this.#roles = roles;
      return apply({ databases, roles: this.#roles }, unneeded);
    };
    const sizing = await decide();
    if (sizing.grows && primary !== null)
      await whileLocked(primary, async () => act(await decide()));
    else await act(sizing);
    this.#applied = chosen;
  }

  close(): void {
    this.#peers.close();
  }

  async #observe(input: DivisionInput, isNew: boolean): Promise<SizingFacts> {
    const { settings, rules, catalog, machines, usage, primary } = input;
    const peers = await this.#peers.read(machines.filter(({ name }) => name !== this.#name));
    const poolers = [usage, ...peers].toSorted((a, b) => (a.machine < b.machine ? -1 : 1));
    this.#demand = rememberDemand(this.#demand, poolers, clock.now());
    const facts: SizingFacts = {
      ...rules,
      connectionLimits: catalog.connectionLimits,
      budget: 0,
      own: this.#name,
      poolers,
      demand: this.#demand,
      isNew,
    };
    const pooled = sum(allotmentsOf(facts).map(({ servers }) => servers));
    const counted = primary === null ? 0 : catalog.sessions - pooled;
    this.#outside = [...this.#outside, counted].slice(-OUTSIDE_SAMPLES);
    const server = { ...catalog, outside: Math.min(...this.#outside) };
    return { ...facts, budget: budgetOf(server, machines.length, settings.direct_connections) };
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
