/** A cluster of one of the daemons under test, in a lab of its own. */
import { Cluster, Lab, type Node, waitFor } from '../../test/support/lab/index.ts';
import { QUORUM_WITH_TAKEOVER, waitForVoters } from '../lib/takeover.ts';
import { type DaemonUnderTest, hasQuorumMode, isPatroni, type Timing } from './daemons.ts';

/** What Patroni and this project have without any settings; the lowest differ by daemon. */
export const DEFAULT: Timing = { ttl: 30, loop_wait: 10, retry_timeout: 10 };

export type SettingsName = 'default' | 'lowest' | 'synchronous' | 'takeover' | 'pooler';

/** No checkpoint comes between, whatever is written. */
const SYNCHRONOUS = {
  ...DEFAULT,
  synchronous_mode: true,
  postgresql: { parameters: { max_wal_size: '4GB', checkpoint_timeout: '1h' } },
};

/** For anything that a cluster of either daemon has to get done at `loop_wait` 10, ms. */
export const DEADLINE_MS = 150_000;

const WAKE_EVERY_MS = 300;

export class Stage {
  readonly daemon: DaemonUnderTest;
  readonly cluster: Cluster;
  readonly #lab: Lab;
  readonly #settings: SettingsName;
  #rounds = 0;
  #frozen = false;

  private constructor(daemon: DaemonUnderTest, lab: Lab, cluster: Cluster, settings: SettingsName) {
    this.#settings = settings;
    this.daemon = daemon;
    this.#lab = lab;
    this.cluster = cluster;
  }

  /** etcd, HAProxy and three nodes; their daemons are not started. */
  static async create(daemon: DaemonUnderTest, settings: SettingsName): Promise<Stage> {
    const lab = Lab.open();
    try {
      const takeover = {
        ...DEFAULT,
        ...(hasQuorumMode(daemon) ? QUORUM_WITH_TAKEOVER : { synchronous_mode: true }),
      };
      const named = {
        default: DEFAULT,
        lowest: daemon.lowest,
        synchronous: SYNCHRONOUS,
        takeover,
        pooler: DEFAULT,
      };
      const dcs = { ...named[settings] };
      const cluster = await Cluster.create(lab, {
        daemon: daemon.command,
        dcs,
        haproxyOptions: { httpchk: isPatroni(daemon) },
        pgbouncer: settings === 'pooler',
      });
      return new Stage(daemon, lab, cluster, settings);
    } catch (error) {
      await lab.close();
      throw error;
    }
  }

  /** As create, with running daemons. */
  static async start(daemon: DaemonUnderTest, settings: SettingsName): Promise<Stage> {
    const stage = await Stage.create(daemon, settings);
    try {
      await stage.cluster.startDaemons();
      await stage.settled();
      return stage;
    } catch (error) {
      await stage.close();
      throw error;
    }
  }

  /** Another name for each round's table. */
  nextTable(): string {
    this.#rounds += 1;
    return `bench_${this.#rounds}`;
  }

  get lab(): Lab {
    return this.#lab;
  }

  /** While another stage is measured: without health checks a cluster that idles costs next to nothing. */
  freezeChecks(): void {
    if (!this.#frozen) this.cluster.haproxy.process.signal('SIGSTOP');
    this.#frozen = true;
  }

  thawChecks(): void {
    if (this.#frozen) this.cluster.haproxy.process.signal('SIGCONT');
    this.#frozen = false;
  }

  /** Waits until one node leads, the others stream, and HAProxy has found both out. */
  async settled(): Promise<Node> {
    this.thawChecks();
    return this.#hurried(routedPrimary(this.cluster, DEADLINE_MS));
  }

  /** As settled; with the takeover settings, also waits until /sync names the standbys. */
  async ready(): Promise<Node> {
    const primary = await this.settled();
    if (this.#settings === 'takeover') {
      const mode = hasQuorumMode(this.daemon) ? 'quorum' : 'synchronous';
      await this.#hurried(waitForVoters(this.cluster, DEADLINE_MS, mode));
    }
    return primary;
  }

  /** The other settings have rows that measure the wait for a cycle. */
  #hurried<T>(waiting: Promise<T>): Promise<T> {
    if (!isPatroni(this.daemon) || !['takeover', 'pooler'].includes(this.#settings)) return waiting;
    return wakingPatroni(this.cluster, waiting);
  }

  async close(): Promise<void> {
    await this.#lab.close();
  }
}

/** Patroni needs several HA cycles of 10 s to add a node. A PATCH that changes nothing starts a cycle at once. */
export function wakingPatroni<T>(cluster: Cluster, waiting: Promise<T>): Promise<T> {
  const timer = setInterval(() => {
    for (const node of cluster.nodes) {
      node.rest('/config', { method: 'PATCH', body: { ttl: DEFAULT.ttl } }).catch(() => undefined);
    }
  }, WAKE_EVERY_MS);
  return waiting.finally(() => clearInterval(timer));
}

/** Waits until one node leads, the others stream, and HAProxy routes to the leader and to `replicas` others. */
export async function routedPrimary(
  cluster: Cluster,
  deadlineMs: number,
  replicas = cluster.nodes.length - 1,
): Promise<Node> {
  const primary = await cluster.healthy(deadlineMs);
  await waitFor('HAProxy to see the cluster as it is', deadlineMs, async (seen) => {
    const [primaries, others] = await Promise.all([
      cluster.haproxy.up('primary'),
      cluster.haproxy.up('replicas'),
    ]);
    seen(`primary ${primaries.join()}; replicas ${others.join()}`);
    return primaries.join() === primary.name && others.length >= replicas;
  });
  return primary;
}
