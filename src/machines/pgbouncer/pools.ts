/**
 * Applies `tenure.pools` to this machine's PgBouncer. It has a loop of its own, because no key in etcd shows a new
 * database or a waiting client.
 */
import { existsSync } from 'node:fs';
import { clock } from '../../base/clock.ts';
import { valueAt } from '../../base/objects.ts';
import { withoutNulls } from '../../config/merge.ts';
import { isOwnName, type PoolSettings, poolsSchema } from '../../config/schema/pools.ts';
import { parseBoolean } from '../../config/schema/values.ts';
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import type { MachineHealth, PoolShortage } from '../../protocol/machine-services.ts';
import type { Snapshot } from '../cluster.ts';
import type { Machine } from '../settings.ts';
import { processesOf } from '../system/processes.ts';
import { nextTick, TICK_MS } from '../system/tick.ts';
import { type Catalog, readCatalog } from './catalog.ts';
import { isPgBouncerOn, lookupConnection, pgbouncerConsole, show } from './connection.ts';
import { Division } from './division.ts';
import { PoolLoader } from './loader.ts';
import type { Service } from './logins.ts';
import { type Peer, readUsage } from './peers.ts';
import { poolRules } from './pool-files.ts';
import { reconnect } from './reconnect.ts';
import { PoolUpkeep } from './upkeep.ts';
import { type PoolUsage, usageOf } from './usage.ts';

/**
 * Each unused database can open one connection at any time. With more databases than this, summed over all machines, a
 * client that visits one after another could exhaust the server between two steps. PgBouncer's number of connections is
 * then watched between the steps.
 */
const MANY_DATABASES = 20;
const WATCH_MS = 200;
const FEW_CONNECTIONS = 2;

interface ClusterSettings {
  readonly pools: unknown;
  readonly logsConnections: boolean;
  readonly machines: readonly Peer[];
}

export class PgBouncerPools {
  /** The warnings that `edit-config` shows. */
  remarks: string[] = [];
  /** The facts for the health checks. Undefined: PgBouncer is off. */
  health: MachineHealth['pools'];
  readonly #machine: Machine;
  readonly #service: Service;
  readonly #console: PoolerConnection;
  readonly #primary: PoolerConnection;
  readonly #loader: PoolLoader;
  readonly #division: Division;
  readonly #upkeep: PoolUpkeep;
  /** Null: `/config` has not been read yet. */
  #cluster: ClusterSettings | null = null;
  #followed: string | null = null;
  #catalog: Catalog | null = null;
  #hasClients = false;
  #last: Promise<void> = Promise.resolve();

  constructor(machine: Machine, service: Service) {
    this.#machine = machine;
    this.#service = service;
    this.#console = pgbouncerConsole(machine);
    this.#primary = lookupConnection(machine);
    this.#loader = new PoolLoader(machine, this.#console);
    this.#division = new Division(machine);
    this.#upkeep = new PoolUpkeep(this.#console, service.log);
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
    if (this.#followed !== null && state !== this.#followed) await this.#inTurn();
    this.#followed = state;
  }

  async run(): Promise<void> {
    while (!this.#service.isFinished()) {
      await this.#inTurn();
      const databases = this.health?.isShared ? (this.#catalog?.databases.length ?? 0) : 0;
      if (databases * (this.#cluster?.machines.length ?? 0) <= MANY_DATABASES)
        await nextTick(this.#hasClients ? 1 : 2);
      else await this.#watchConnections().catch(() => nextTick());
    }
    this.#division.close();
    this.#console.close();
    this.#primary.close();
  }

  /** Returns after a tick, or when PgBouncer has opened several connections. */
  async #watchConnections(): Promise<void> {
    const count = async (): Promise<number> =>
      Number(
        (await show(this.#console, 'LISTS')).find((one) => one.list === 'used_servers')?.items,
      );
    let least = await count();
    for (let waited = 0; waited < TICK_MS; waited += WATCH_MS) {
      await clock.wait(WATCH_MS);
      const now = await count();
      if (now > least + FEW_CONNECTIONS) return;
      least = Math.min(least, now);
    }
  }

  #inTurn(): Promise<void> {
    this.#last = this.#last.then(() =>
      this.#service.attempt('apply tenure.pools', () => this.#step()),
    );
    return this.#last;
  }

  async #step(): Promise<void> {
    const { layout, name } = this.#machine;
    if (this.#cluster === null) return;
    if (!isPgBouncerOn(layout)) {
      this.remarks = [];
      this.health = undefined;
      this.#hasClients = false;
      return;
    }
    const { pools: written = {}, logsConnections, machines } = this.#cluster;
    const settings = settingsOf(written);
    const hasFiles = settings !== undefined || logsConnections || existsSync(layout.pgbouncerPools);
    if (!hasFiles) {
      this.remarks = [];
      this.health = { ...this.health, isShared: false };
    }
    const running = await readUsage(name, this.#console).catch((error: unknown) => {
      // If PgBouncer does not run, duty.ts reports that. Its files are still written, because they may be the cause, as
      // after a downgrade.
      if (hasFiles && processesOf(layout, 'pgbouncer').length > 0) throw error;
    });
    const usage = running ?? usageOf(name, [], []);
    const inUse = usage.pools.filter(
      (one) => one.clients + one.servers > 0 && !isOwnName(one.database),
    );
    this.#hasClients = inUse.length > 0;
    const answer = await this.#readCatalog(inUse, settings).catch((error: unknown) => {
      // While there is no primary, the catalog from its last answer is used.
      if (hasFiles && this.#catalog === null) throw error;
    });
    if (answer !== undefined) await this.#upkeep.step(inUse, answer);
    const { stalePasswords } = this.#upkeep;
    const catalog = this.#catalog;
    if (!hasFiles || catalog === null) {
      this.health = { isShared: false, stalePasswords };
      return;
    }
    const { databases, absentRoles } = catalog;
    const chosen = { settings, logsConnections, databases, absentRoles };
    const facts = await this.#loader.readFacts(chosen, running !== undefined);
    if (facts === null) return;
    const rules = poolRules(this.#machine, facts);
    const primary = answer === undefined ? null : this.#primary;
    if (settings === undefined) await this.#loader.load(facts, undefined);
    else
      await this.#division.step(
        { settings, rules, catalog, machines, usage, primary },
        async (sizes, unneeded) => {
          await reconnect(this.#console, unneeded);
          await this.#loader.load(facts, sizes);
        },
      );
    const { shortage, starved } = settings === undefined ? {} : this.#division.health;
    this.health = { isShared: settings !== undefined, shortage, starved, stalePasswords };
    this.remarks = [...this.#loader.remarks, ...(shortage ? [shortageText(shortage)] : [])];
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
