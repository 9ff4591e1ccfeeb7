/**
 * Run by sick-primary.real.test.ts inside namespaces, with the name of a scenario. It prints what became of each fault, and
 * the seconds that it took, as JSON.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { showDaemonLogs } from '../../../scripts/chaos/logs.ts';
import { waitForVoters } from '../../../scripts/lib/takeover.ts';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { type Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { type MachinesOptions, NamespaceMachines } from '../../support/lab/machines.ts';
import { run } from '../../support/lab/run.ts';
import { runScript } from '../../support/lab/script.ts';
import { SteadyWriter } from '../../support/lab/steady-table.ts';

const DEADLINE_MS = 60_000;
/** Longer than any rule takes to move the role. */
const WATCH_MS = 13_000;

/** Begins a fault, and returns a function that ends it. */
type Fault = (primary: Node) => Promise<() => Promise<unknown>>;

class Scene {
  readonly machines: NamespaceMachines;
  readonly #writer: SteadyWriter;
  readonly seconds: Record<string, string> = {};

  private constructor(machines: NamespaceMachines, writer: SteadyWriter) {
    this.machines = machines;
    this.#writer = writer;
  }

  static async start(lab: Lab, options: MachinesOptions): Promise<Scene> {
    const machines = await NamespaceMachines.create(lab, options);
    await machines.cluster.startDaemons();
    await machines.cluster.healthy();
    const port = machines.cluster.haproxy.ports.primary;
    return new Scene(machines, await SteadyWriter.start({ port, everyMs: 20, connectMs: 2000 }));
  }

  async settled(): Promise<Node> {
    await waitForVoters(this.machines.cluster, DEADLINE_MS);
    return await this.machines.cluster.healthy();
  }

  onLinks(begin: (primary: Node) => Promise<unknown>): Fault {
    return async (primary) => {
      await begin(primary);
      return () => this.machines.network.mend();
    };
  }

  /** The recorded cause of the change of the primary, and the acknowledged rows that the successor lacks. */
  async moves(name: string, fault: Fault): Promise<{ cause: string | null; lost: number }> {
    const old = await this.settled();
    const since = performance.now();
    const end = await fault(old);
    const next = await waitFor(`a successor of ${old.name} (${name})`, DEADLINE_MS, async () => {
      for (const node of this.machines.cluster.others(old.name))
        if ((await node.rest('/primary')).status === 200) return node;
      return undefined;
    });
    const port = next.postgresPort;
    const first = await waitFor(`a commit on ${next.name}`, DEADLINE_MS, () =>
      this.#writer.within(since).find(({ server }) => server === port),
    );
    this.seconds[name] =
      `${((first.at - since) / 1000).toFixed(1)} s until the successor's first commit`;
    this.seconds[`${name}, longest gap`] = (this.#writer.longestGap(since).ms / 1000).toFixed(1);
    await end();
    const cause = await waitFor('the record of the move', DEADLINE_MS, async () => {
      const [record] = (await this.status(next)).failovers;
      return record?.from === old.name && record.to === next.name ? record.cause : undefined;
    });
    const acknowledged = this.#writer.acknowledged.map(({ id }) => id);
    const client = await next.connect();
    const present = await this.#writer.ids(client).finally(() => client.end());
    return { cause, lost: acknowledged.filter((id) => !present.has(id)).length };
  }

  /** How often the primary changes during the fault, and the faults that the status shows at its end. */
  async lasts(fault: Fault, ms = WATCH_MS): Promise<{ moves: number; faults: string[] }> {
    const primary = await this.settled();
    const before = await this.#timeline(primary);
    const end = await fault(primary);
    await sleep(ms);
    const { faults = [] } = await this.status(await this.machines.cluster.waitForPrimary());
    await end();
    const moves = (await this.#timeline(await this.settled())) - before;
    return { moves, faults: faults.map(({ id }) => id) };
  }

  async status(node: Node): Promise<ClusterStatus> {
    return JSON.parse((await node.rest('/api/db/status', { deadlineMs: 10_000 })).text);
  }

  async #timeline(primary: Node): Promise<number> {
    return JSON.parse((await primary.rest('/patroni')).text).timeline;
  }
}

const MANY_TAKEOVERS = { dcs: { tenure: { takeover_limit: 20 } } };

const SCENARIOS: Record<string, [MachinesOptions, (scene: Scene) => Promise<unknown>]> = {
  links: [
    MANY_TAKEOVERS,
    async (scene) => {
      const { network, cluster } = scene.machines;
      // As tenure-machine does. An etcd leader that drops large packets can commit nothing.
      const moveEtcdLeader = ({ name }: Node): Promise<void> =>
        cluster.etcd.moveLeader(name === 'n1' ? 'e2' : 'e1');
      const dropping = (packets: (primary: Node) => Parameters<typeof network.drop>[1]): Fault =>
        scene.onLinks(async (primary) => {
          await moveEtcdLeader(primary);
          await network.drop(primary.name, packets(primary));
        });
      const oneLink = scene.onLinks(({ name }) =>
        network.drop(name, { share: 0.3 }, { peers: [cluster.others(name)[0]?.name ?? ''] }),
      );
      return {
        loss: await scene.moves(
          'loss',
          dropping(() => ({ share: 0.3 })),
        ),
        large: await scene.moves(
          'large',
          dropping(() => ({ largerThan: 1300 })),
        ),
        port: await scene.moves(
          'port',
          dropping(({ postgresPort: port }) => ({ port })),
        ),
        slow: await scene.moves(
          'slow',
          scene.onLinks(async (primary) => {
            await moveEtcdLeader(primary);
            await network.slow(primary.name, 1000);
            void primary
              .query('CREATE TABLE big AS SELECT generate_series(1, 200000)')
              .catch(() => 0);
          }),
        ),
        oneLink: (await scene.lasts(oneLink, 8000)).moves,
      };
    },
  ],
  degradations: [
    { ownDisks: true },
    async (scene) => {
      const { machines } = scene;
      const slowDisk: Fault = (primary) => machines.slowDisks(5, primary);
      const cannotFork: Fault = async (primary) => {
        await run(['prlimit', `--pid=${primary.postmaster()?.pid}`, '--nproc=1:']);
        return async () => undefined;
      };
      return {
        disk: await scene.moves('disk', slowDisk),
        followsRole: await scene.lasts(slowDisk),
        fork: await scene.moves('fork', cannotFork),
        starved: await scene.moves('starved', (primary) => machines.starve(0.05, primary)),
        everywhere: await scene.lasts(() => machines.slowDisks(5, ...machines.cluster.nodes)),
      };
    },
  ],
  flapping: [
    { layout: [['n1', 'e1'], ['n2', 'e2'], ['e3']] },
    (scene) => {
      const times = { downMs: 4000, upMs: 5000 };
      const flap = scene.onLinks(() => scene.machines.network.flap('n1', times, { peers: ['n2'] }));
      return scene.lasts(flap, 43_000);
    },
  ],
};

await runScript(async (lab) => {
  const [options, play] = SCENARIOS[process.argv[2] ?? ''] ?? [];
  if (options === undefined || play === undefined) throw new Error('no such scenario');
  const scene = await Scene.start(lab, options);
  try {
    const outcomes = await play(scene);
    process.stdout.write(JSON.stringify({ outcomes, seconds: scene.seconds }));
    return 0;
  } catch (error) {
    process.stderr.write(`${JSON.stringify(scene.seconds)}\n`);
    showDaemonLogs(scene.machines.cluster, undefined);
    throw error;
  }
});
