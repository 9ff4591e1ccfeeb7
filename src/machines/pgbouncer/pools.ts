/**
 * Applies `tenure.pools` to this machine's PgBouncer. It has a loop of its own, because no key in etcd shows a new
 * database or a waiting client.
 */
import { existsSync } from 'node:fs';
import pLimit from 'p-limit';
import { asKnown } from '../../base/attempt.ts';
import { clock } from '../../base/clock.ts';
import { valueAt } from '../../base/objects.ts';
import { withoutNulls } from '../../config/merge.ts';
import { isOwnName, type PoolSettings, poolsSchema } from '../../config/schema/pools.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import type { Known } from '../../core/model/known.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { PoolerConsole } from '../../postgres/sql/pooler-console.ts';
import type { MachineHealth, PoolName, PoolShortage } from '../../protocol/machine-services.ts';
import type { Snapshot } from '../cluster.ts';
import { hasLoginQueue } from '../haproxy/login-queue.ts';
import type { Status } from '../protocol.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { nextTick, TICK_MS } from '../system/tick.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import { isPgBouncerOn, lookupConnection, pgbouncerConsole } from './connection.ts';
import { Division, type DivisionInput } from './division.ts';
import { PoolLoader } from './loader.ts';
import type { Service } from './logins.ts';
import { type Peer, readUsage } from './peers.ts';
import { poolRules, usesQueue } from './pool-files.ts';
import { nextPoolsStep, type PoolsObservation, type PoolsStep } from './pools-step.ts';
import { LoginQueue } from './queue.ts';
import { reconnect } from './reconnect.ts';
import { endInterruptedReload } from './reload.ts';
import { PoolUpkeep } from './upkeep.ts';
import { type PoolUsage, usageOf } from './usage.ts';

/**
 * Each unused database can open one connection at any time. With more databases than this, summed over all machines, a
 * client that visits one after another could exhaust the server between two steps, and so could many that wake together. The
 * pools then connect through the login queue, and PgBouncer's number of connections is watched between the steps.
 */
const MANY_DATABASES = 20;
const WATCH_MS = 200;
const FEW_CONNECTIONS = 2;
const QUEUE_DUTY = "size HAProxy's queue for PgBouncer's logins";

interface ClusterSettings {
  readonly pools: unknown;
  readonly logsConnections: boolean;
  readonly machines: readonly Peer[];
}

interface Seen extends PoolsObservation {
  /** When the observation began. */
  readonly at: number;
  /** The applications' pools that have clients or connections. */
  readonly inUse: readonly PoolUsage[];
}

export class PgBouncerPools {
  /** When PgBouncer's console has last answered. */
  answeredAt = clock.now();
  /** The facts for the health checks. Undefined: PgBouncer is off. */
  health: MachineHealth['pools'];
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #console: PoolerConsole;
  readonly #primary: PoolerConnection;
  readonly #loader: PoolLoader;
  readonly #division: Division;
  readonly #upkeep: PoolUpkeep;
  readonly #queue: LoginQueue;
  /** The warnings that `edit-config` shows. */
  #remarks: string[] = [];
  #stale: Known<PoolName[]> = { known: false, why: 'the pools have not been read yet' };
  #staleAt = 0;
  #isQueued = false;
  /** Null: `/config` has not been read yet. */
  #cluster: ClusterSettings | null = null;
  #followed: string | null = null;
  #catalog: Catalog | null = null;
  #hasClients = false;
  readonly #steps = pLimit(1);

  constructor(machine: Machine, service: Service) {
    this.#machine = machine;
    this.#service = service;
    this.#console = pgbouncerConsole(machine);
    this.#primary = lookupConnection(machine);
    this.#loader = new PoolLoader(machine, this.#console, (names) => this.#upkeep.renewSoon(names));
    this.#queue = new LoginQueue(machine.layout, this.#console);
    this.#division = new Division(machine);
    this.#upkeep = new PoolUpkeep(this.#console, service.log);
  }

  /** The pools that could not replace their connections. */
  get stalePasswords(): Known<PoolName[]> {
    return this.#stale;
  }

  get status(): Pick<Status, 'poolRemarks' | 'stalePasswords' | 'stalePasswordsAgeMs'> {
    const stale = this.#stale.known && {
      stalePasswords: this.#stale.value,
      stalePasswordsAgeMs: clock.now() - this.#staleAt,
    };
    return { poolRemarks: this.#remarks, ...stale };
  }

  /**
   * If the pools' settings have changed, this returns only after they were applied or failed, because `edit-config`
   * waits for the round.
   */
  async follow({ view: { config }, registry }: Snapshot): Promise<void> {
    if (config.kind !== 'valid') return;
    const values = withoutNulls(config.values);
    const chosen = {
      pools: valueAt(values, ['tenure', 'pools']),
      logsConnections: parseBoolean(valueAt(values, ['tenure', 'log_connections'])) === true,
    };
    this.#cluster = { ...chosen, machines: registry.machines.filter((one) => !one.witness) };
    const state = JSON.stringify([chosen, isPgBouncerOn(this.#machine.layout)]);
    // The first round leaves the work to `run`, because it must not wait for a primary.
    if (this.#followed !== null && state !== this.#followed) await this.#inTurn(true);
    this.#followed = state;
  }

  async run(): Promise<void> {
    await this.#service.attempt('end a reload of PgBouncer', () =>
      endInterruptedReload(this.#machine.layout),
    );
    while (!this.#service.isFinished()) {
      await this.#inTurn();
      if (this.health?.isShared && this.#hasManyDatabases())
        await this.#watchConnections().catch(() => nextTick());
      else await nextTick(this.#hasClients ? 1 : 2);
    }
    this.#division.close();
    this.#console.close();
    this.#primary.close();
  }

  /** Returns after a tick, or when PgBouncer has opened several connections. */
  async #watchConnections(): Promise<void> {
    const count = async (): Promise<number> =>
      Number((await this.#console.show('LISTS')).find((one) => one.list === 'used_servers')?.items);
    let least = await count();
    for (let waited = 0; waited < TICK_MS; waited += WATCH_MS) {
      await clock.wait(WATCH_MS);
      const now = await count();
      if (now > least + FEW_CONNECTIONS) return;
      least = Math.min(least, now);
    }
  }

  /** @param isAwaited `edit-config` waits for this step */
  #inTurn(isAwaited = false): Promise<void> {
    return this.#steps(() =>
      this.#service.attempt('apply tenure.pools', () => this.#step(isAwaited)),
    );
  }

  async #step(isAwaited: boolean): Promise<void> {
    const cluster = this.#cluster;
    if (cluster === null) return;
    if (!isPgBouncerOn(this.#machine.layout)) return this.#forget();
    const seen = await this.#observe(cluster);
    const step = nextPoolsStep(seen);
    if (step.kind === 'fail') {
      this.#stale = { known: false, why: step.why };
      throw new Error(step.why);
    }
    await this.#followPasswords(seen);
    if (step.kind !== 'leave') await this.#apply(step, seen, cluster, isAwaited);
    await this.#upkeep.renew(seen.inUse, this.#stale);
    this.#publish(step);
  }

  #forget(): void {
    this.#remarks = [];
    this.health = undefined;
    this.#stale = { known: false, why: 'PgBouncer is off' };
    this.#hasClients = false;
  }

  /** @throws Error `tenure.pools` is invalid */
  async #observe({ pools: written = {}, logsConnections }: ClusterSettings): Promise<Seen> {
    const { layout } = this.#machine;
    const at = clock.now();
    const settings = settingsOf(written);
    const hasFiles = settings !== undefined || logsConnections || existsSync(layout.pgbouncerPools);
    const usage = await this.#readUsage();
    const inUse = ((usage.known && usage.value?.pools) || []).filter(
      (one) => one.clients + one.servers > 0 && !isOwnName(one.database),
    );
    this.#hasClients = inUse.length > 0;
    const catalog = await asKnown(this.#readCatalog(inUse, settings));
    return { at, settings, hasFiles, usage, inUse, catalog, lastCatalog: this.#catalog };
  }

  async #readUsage(): Promise<PoolsObservation['usage']> {
    const { layout, name } = this.#machine;
    const usage = await asKnown(readUsage(name, this.#console));
    if (usage.known) this.answeredAt = clock.now();
    const isStopped = !usage.known && processesOf(layout, 'pgbouncer').length === 0;
    return isStopped ? { known: true, value: null } : usage;
  }

  async #followPasswords({ at, usage, inUse, catalog }: Seen): Promise<void> {
    if (!usage.known) this.#stale = usage;
    else if (!catalog.known) this.#stale = catalog;
    else {
      await this.#upkeep.step(inUse, catalog.value);
      this.#stale = { known: true, value: this.#upkeep.stalePasswords };
      this.#staleAt = at;
    }
  }

  /** Writes the files of `tenure.pools`, and makes PgBouncer load them. */
  async #apply(
    step: Extract<PoolsStep, { catalog: Catalog }>,
    seen: Seen,
    { logsConnections, machines }: ClusterSettings,
    isAwaited: boolean,
  ): Promise<void> {
    const { catalog } = step;
    const { databases, absentRoles } = catalog;
    const running = seen.usage.known ? seen.usage.value : null;
    const isQueued = step.kind === 'divide' && (await this.#needsQueue());
    const chosen = { settings: seen.settings, logsConnections, databases, absentRoles, isQueued };
    const facts = await this.#loader.readFacts(chosen, running !== null);
    if (facts === null) return;
    if (step.kind === 'list') {
      await this.#queue.apply(null);
      await this.#loader.load(facts, undefined, { isAwaited, queue: null });
      return;
    }
    const input: DivisionInput = {
      settings: step.settings,
      rules: poolRules(this.#machine, facts),
      catalog,
      machines,
      usage: running ?? usageOf(this.#machine.name, [], []),
      primary: seen.catalog.known ? this.#primary : null,
      isQueued: running !== null && usesQueue(this.#machine, facts),
    };
    await this.#division.step(input, {
      // A queue that cannot be sized must not keep the limits from being loaded.
      sizeQueue: (size) => this.#service.attempt(QUEUE_DUTY, () => this.#queue.apply(size)),
      load: async (sizes, unneeded, queue) => {
        await reconnect(this.#console, unneeded, this.#stale);
        return await this.#loader.load(facts, sizes, { isAwaited, queue });
      },
    });
  }

  /** Each change of the route renews all connections, so the queue stays in use when databases are dropped again. */
  async #needsQueue(): Promise<boolean> {
    if (this.#isQueued || this.#hasManyDatabases())
      this.#isQueued = await hasLoginQueue(this.#machine.layout).catch(() => this.#isQueued);
    return this.#isQueued;
  }

  #hasManyDatabases(): boolean {
    const databases = this.#catalog?.databases.length ?? 0;
    return databases * (this.#cluster?.machines.length ?? 0) > MANY_DATABASES;
  }

  #publish({ kind }: PoolsStep): void {
    const { shortage, starved } = kind === 'divide' ? this.#division.health : {};
    const { stalePasswords } = this.#upkeep;
    this.health = { isShared: kind === 'divide', shortage, starved, stalePasswords };
    const remarks = kind === 'leave' ? [] : this.#loader.remarks;
    this.#remarks = [...remarks, ...(shortage ? [shortageText(shortage)] : [])];
  }

  async #readCatalog(
    inUse: readonly PoolUsage[],
    settings: PoolSettings | undefined,
  ): Promise<Catalog> {
    const withClients = inUse.filter(({ clients }) => clients > 0);
    const catalog = await readCatalog(this.#primary, {
      chosenRoles: Object.keys(settings?.roles ?? {}),
      roles: withClients.map(({ role }) => role),
      databases: inUse.map(({ database }) => database),
    });
    // A dropped database keeps its entry while it has clients. PgBouncer would disconnect them with the entry, even if
    // the database has just been created again.
    const kept = (this.#catalog?.databases ?? []).filter((name) =>
      withClients.some(({ database }) => database === name),
    );
    this.#catalog = { ...catalog, databases: [...new Set([...catalog.databases, ...kept])].sort() };
    return catalog;
  }
}

/** Undefined: `tenure.pools` has no key. */
function settingsOf(written: unknown): PoolSettings | undefined {
  if (JSON.stringify(written) === '{}') return undefined;
  const { data } = poolsSchema.safeParse(written);
  if (data !== undefined) return data;
  throw new Error('it is invalid, so the pools stay as they are; see tenurectl show-config');
}

const shortageText = ({ needed, share }: PoolShortage): string =>
  `the pools need ${needed} server connections, and max_connections leaves ${share}; see tenurectl doctor`;
