/** The cluster of a fault run: its members, the network and disks between them, its clients and what they told. */
import { readFileSync } from 'node:fs';
import { WalArchive } from '../../test/support/lab/archive.ts';
import { ClientLoop } from '../../test/support/lab/client-loop.ts';
import {
  Cluster,
  type ClusterOptions,
  type Lab,
  merge,
  type Node,
  type Place,
  waitFor,
} from '../../test/support/lab/index.ts';
import type { Layout } from '../../test/support/lab/machines.ts';
import { hasNamespaces, Network } from '../../test/support/lab/network.ts';
import { mountDisk } from '../../test/support/lab/own-disk.ts';
import type { Acknowledgement, History, Thaw } from './history.ts';
import { KeyWatch } from './key-watch.ts';
import { type Cuttable, Links } from './links.ts';
import { CREATE_LISTS, Lists } from './lists.ts';
import { isSynchronous, MAXIMUM_LAG, MODE_SETTINGS, type Mode } from './modes.ts';
import { CREATE_TABLE, type RowWriter, writeRows } from './rows.ts';
import { loopOptions, type Target } from './target.ts';

const NODES = ['n1', 'n2', 'n3'];
const PROXIED = { host: '127.0.0.1', everyMs: 15, statementMs: 3000 };
/** PgBouncer holds statements back while it is paused. */
const POOLED = { ...PROXIED, statementMs: 30_000, pooled: true };
/** Patient: its statement is there when a node goes on that had stood still. */
const DIRECT = { everyMs: 30, statementMs: 12_000 };
const LIST_PACE = { everyMs: 80, retryMs: 100 };
/** The writers that go through HAProxy and PgBouncer: what a client sees. */
export const PROXY = 'proxy';
export const POOLER = 'pooler';
/** The errors of writers whom a standby refuses are not logged. */
const QUIET = { log_min_messages: 'log' };
const SMALL_WAL = { max_wal_size: '128MB', wal_keep_size: '64MB', min_wal_size: '32MB' };

export interface Setup {
  readonly mode: Mode;
  readonly cluster: ClusterOptions;
  /**
   * The members of each network namespace. With it, etcd has three members, the disks are small, and WAL is archived.
   * Without it, one etcd member and the nodes run on the loopback.
   */
  readonly layout?: Layout;
  /** With a layout, every member has a disk that loses unsynced data at a power loss. */
  readonly ownDisks?: boolean;
  /** The longest wait for the start, a failover or a recovery. */
  readonly deadlineMs: number;
}

type Parts = Pick<Scene, 'lab' | 'cluster' | 'network' | 'links' | 'archive'>;

export class Scene {
  mode: Mode;
  readonly deadlineMs: number;
  /** False: the members run another daemon, which has no scan. */
  readonly runsTenure: boolean;
  readonly lab: Lab;
  readonly cluster: Cluster;
  /** Null: everything is on the loopback. */
  readonly network: Network | null;
  /** Between nodes and etcd, wherever they are. */
  readonly links: Cuttable;
  readonly archive: WalArchive | null;
  readonly thaws: Thaw[] = [];
  readonly writers: ReadonlyMap<string, RowWriter>;
  /** Its clients run only in synchronous modes, because the others may lose what was read. */
  readonly lists: Lists;
  /** Each writer's acknowledged rows since the start. */
  readonly allIds = new Map<string, number[]>();
  /** The end of the last round, ms of performance.now(). */
  judgedUntil = performance.now();
  #acknowledged: Acknowledgement[] = [];
  readonly #key: KeyWatch;
  readonly #logBytes = new Map<string, number>();

  private constructor(setup: Setup, { lab, cluster, network, links, archive }: Parts) {
    this.mode = setup.mode;
    this.deadlineMs = setup.deadlineMs;
    this.runsTenure = setup.cluster.daemon === undefined;
    this.lab = lab;
    this.cluster = cluster;
    this.network = network;
    this.links = links;
    this.archive = archive;
    this.#key = KeyWatch.start(lab, cluster, 'leader');
    const names = new Map(
      cluster.nodes.map(({ name, address, postgresPort }) => [`${address}:${postgresPort}`, name]),
    );
    const nodeOf = (server: string): string => names.get(server) ?? server;
    const told = (write: Acknowledgement): void => {
      this.#acknowledged.push(write);
      this.allIds.get(write.writer)?.push(write.id);
    };
    const targets = targetsOf(cluster, setup.cluster);
    for (const { name } of targets) this.allIds.set(name, []);
    this.writers = new Map(targets.map((one) => [one.name, writeRows(one, nodeOf, told)]));
    this.lists = new Lists(nodeOf);
    for (const target of targets) {
      if (!isSynchronous(this.mode) || target.pooled) continue;
      const paced = { ...target, ...LIST_PACE };
      this.lists.start(paced, target.name === PROXY ? 'append' : 'read');
      this.lists.start(paced, 'append with timeout');
    }
    lab.onClose(() => this.stopClients());
  }

  /** Starts everything and waits until the cluster is whole and clients write. */
  static async start(lab: Lab, setup: Setup): Promise<Scene> {
    const { mode, layout, cluster: options } = setup;
    const network = layout && hasNamespaces() ? await Network.create(layout) : null;
    const archive = layout ? new WalArchive(lab) : null;
    const links = new Links(lab);
    const parameters = { ...QUIET, ...(archive && { ...SMALL_WAL, ...archive.parameters }) };
    const cluster = await Cluster.create(lab, {
      ...options,
      ...(layout && (await faultyMembers(lab, network, links, setup))),
      dcs: merge(merge({ postgresql: { parameters } }, options.dcs ?? {}), {
        ...MODE_SETTINGS[mode],
        maximum_lag_on_failover: MAXIMUM_LAG,
      }),
    });
    await cluster.startDaemons();
    const primary = await cluster.healthy(setup.deadlineMs);
    await primary.query(`${CREATE_TABLE}; ${CREATE_LISTS}`);
    await archive?.backUp(primary);
    const scene = new Scene(setup, { lab, cluster, network, links: network ?? links, archive });
    await scene.whole(setup.deadlineMs);
    scene.newLogs();
    return scene;
  }

  get placement(): string {
    if (this.network === null) return 'on the loopback interface';
    const losesCache = this.cluster.nodes.every(({ place }) => place.dropUnsynced);
    return `in network namespaces, where a power loss ${losesCache ? 'drops' : 'keeps'} unsynced data`;
  }

  /** All that is kept: see {@link keepOnly}. */
  history(): History {
    return {
      acknowledged: [...this.#acknowledged],
      holdings: this.#key.holdings(),
      thaws: this.thaws,
    };
  }

  /** The other acknowledgements are not judged again. */
  keepOnly(isKept: (write: Acknowledgement) => boolean): void {
    this.#acknowledged = this.#acknowledged.filter(isKept);
  }

  /** What the daemons have logged since the last call. */
  newLogs(): string {
    const texts = this.cluster.nodes.map(({ log }) => {
      const bytes = readFileSync(log);
      const from = this.#logBytes.get(log) ?? 0;
      this.#logBytes.set(log, bytes.length);
      return bytes.subarray(from).toString();
    });
    return texts.join('\n');
  }

  primary(): Promise<Node> {
    return this.cluster.waitForPrimary({ deadlineMs: this.deadlineMs });
  }

  /** Waits until a node other than `not` has acknowledged so many of a writer's rows that were begun from now on. */
  async writes(
    count: number,
    { writer = PROXY, not = '', deadlineMs = this.deadlineMs } = {},
  ): Promise<void> {
    const since = performance.now();
    const counts = (one: Acknowledgement): boolean =>
      one.writer === writer && one.executedAt > since && one.node !== not;
    await waitFor(`${count} writes through the ${writer}`, deadlineMs, (seen) => {
      seen(`error: ${this.writers.get(writer)?.lastError}`);
      return this.#acknowledged.filter(counts).length >= count;
    });
  }

  /**
   * Waits until a write through HAProxy is acknowledged, one node is primary, the others stream from it (in synchronous
   * modes one of them at least confirms), and every etcd member answers.
   */
  async whole(deadlineMs: number): Promise<Node> {
    const end = performance.now() + deadlineMs;
    const left = (): number => Math.max(1, end - performance.now());
    await this.writes(1, { deadlineMs });
    await this.#streaming(left());
    await this.cluster.etcd.ready(left());
    const primary = await this.cluster.healthy(left());
    if (isSynchronous(this.mode)) await this.#confirmed(left());
    await this.writes(1, { deadlineMs: left() });
    return primary;
  }

  /** One query on an open connection. Polling the daemons instead would slow down the recovery. */
  async #streaming(deadlineMs: number): Promise<void> {
    const sql = "SELECT FROM pg_stat_replication WHERE state = 'streaming'";
    const target = {
      name: PROXY,
      port: this.cluster.haproxy.ports.primary,
      ...PROXIED,
      everyMs: 40,
    };
    let count = 0;
    const loop = new ClientLoop(loopOptions(target), async (client) => {
      count = (await client.query(sql)).rows.length;
    });
    await waitFor('streaming standbys', deadlineMs, (seen) => {
      seen(`${count} of them; last error: ${loop.lastError}`);
      return count >= NODES.length - 1;
    }).finally(() => loop.stop());
  }

  async #confirmed(deadlineMs: number): Promise<void> {
    await waitFor('a synchronous standby', deadlineMs, async (seen) => {
      const members = (await this.cluster.members()) ?? [];
      seen(members.map(({ name, role, state }) => `${name} ${role} ${state}`).join(', '));
      return members.some(({ role }) => role === 'sync_standby' || role === 'quorum_standby');
    });
  }

  /** Runs a statement on the primary. A leader may still change right after the cluster was whole: then another one is asked. */
  query<Row extends object>(sql: string, values: readonly unknown[] = []): Promise<Row[]> {
    return waitFor('an answer of the primary', this.deadlineMs, async () =>
      (await this.primary()).query<Row>(sql, values),
    );
  }

  async stopClients(): Promise<void> {
    await Promise.all([this.lists, ...this.writers.values()].map((clients) => clients.stop()));
  }
}

/** Members whose links can be cut and, in namespaces, whose disks can fill up. */
async function faultyMembers(
  lab: Lab,
  network: Network | null,
  links: Links,
  { layout = [], ownDisks = false }: Setup,
): Promise<ClusterOptions> {
  // Each promotion begins a segment; PostgreSQL keeps those of all timelines until WAL has gone on far enough.
  const initdb = [{ encoding: 'UTF8' }, 'data-checksums', { 'wal-segsize': 1 }];
  const common = { etcd: 3, config: { bootstrap: { initdb } } } as const;
  if (network === null)
    return {
      ...common,
      reach: (node, { members }) =>
        links.reach(
          node,
          members.map(({ name, clientPort: port }) => ({ name, host: '127.0.0.1', port })),
        ),
    };
  const places = new Map<string, Place>();
  for (const name of ownDisks ? layout.flat() : NODES)
    places.set(name, { ...network.place(name), ...(await mountDisk(lab, name, ownDisks)) });
  return { ...common, place: (name) => places.get(name) ?? network.place(name) };
}

/** Nobody writes to another daemon's nodes directly: it need not stop a primary whose daemon is dead. */
function targetsOf(cluster: Cluster, { pgbouncer, daemon }: ClusterOptions): readonly Target[] {
  return [
    { name: PROXY, port: cluster.haproxy.ports.primary, ...PROXIED },
    ...(pgbouncer ? [{ name: POOLER, port: cluster.pgbouncer.port, ...POOLED }] : []),
    ...(daemon ? [] : cluster.nodes).map(({ name, address, postgresPort }) => ({
      name: `on ${name}`,
      host: address,
      port: postgresPort,
      ...DIRECT,
    })),
  ];
}
