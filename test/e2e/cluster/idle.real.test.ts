/**
 * The sample's mode with an etcd member for each node. loop_wait and ttl outlast the file, so every HA cycle here is
 * caused by an event.
 */
import { afterAll, beforeAll, it } from 'vitest';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { processesIn, signalProcess } from '../../support/lab/processes.ts';
import { ask } from '../../support/lab/rest.ts';
import { sampleSettings } from '../../support/lab/sample.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 60_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const dcs = sampleSettings({ ttl: 900, loop_wait: 600 });
  cluster = await Cluster.start(lab, { etcd: 3, dcs });
}, 180_000);
afterAll(() => lab.close());

async function withVoters(count: number): Promise<Node> {
  await waitFor(`${count} standbys in /sync`, DEADLINE_MS, async (seen) => {
    const { value = '{}' } = (await cluster.etcd.get('/service/demo/sync')) ?? {};
    seen(value);
    const { sync_standby: names } = JSON.parse(value) as { sync_standby?: string };
    return names?.split(',').length === count;
  });
  return cluster.waitForPrimary();
}

/** One figure for each etcd member. */
function etcdMetric(line: RegExp): Promise<number[]> {
  return Promise.all(
    cluster.etcd.members.map(async ({ url }) => {
      const { text } = await ask(`${url}/metrics`, { deadlineMs: DEADLINE_MS });
      return Number(line.exec(text)?.[1]);
    }),
  );
}

async function position(node: Node): Promise<number> {
  const { json } = await node.rest('/primary');
  return (json as { xlog?: { location: number } }).xlog?.location ?? 0;
}

it('keeps its position current under a writer without reading etcd', {
  timeout: 120_000,
}, async () => {
  const primary = await withVoters(2);
  const reads = /^grpc_server_started_total\{grpc_method="Range".*\} (\d+)$/m;
  const writer = await SteadyWriter.start({ port: primary.postgresPort, table: 'steady' });
  try {
    await waitFor('three new positions without a read from etcd', 30_000, async (seen) => {
      const before = await etcdMetric(reads);
      for (let changes = 0; changes < 3; changes += 1) {
        const last = await position(primary);
        await waitFor('a new position', DEADLINE_MS, async () => (await position(primary)) > last);
      }
      const after = await etcdMetric(reads);
      seen(`reads went from ${before.join()} to ${after.join()}`);
      return before.every((count, member) => count === after[member]);
    });
  } finally {
    await writer.stop();
  }
});

it('notices a stalled standby, and its return', { timeout: 120_000 }, async () => {
  const primary = await withVoters(2);
  const [standby = primary] = cluster.others(primary.name);
  const [sender] = await primary.query(
    `SELECT pid FROM pg_stat_replication WHERE application_name = '${standby.name}'`,
  );
  // Neither daemon nor etcd sees anything of this.
  const stalled = primary.postgresProcesses().filter(({ pid }) => pid === Number(sender?.pid));
  const writer = await SteadyWriter.start({ port: primary.postgresPort, table: 'stalled' });
  try {
    for (const one of stalled) signalProcess(one, 'SIGSTOP');
    await withVoters(1);
  } finally {
    for (const one of stalled) signalProcess(one, 'SIGCONT');
    await writer.stop();
  }
  await guarantee('no recovery', () => withVoters(2));
});

it('replaces a leader that falls silent with the etcd member in use', {
  timeout: 120_000,
}, async () => {
  const old = await withVoters(2);
  const watchers = await etcdMetric(/^etcd_debugging_mvcc_watcher_total (\d+)$/m);
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, table: 'silent' });
  try {
    await writer.acknowledges(20);
    const machine = processesIn(old.folder);
    cluster.etcd.member(watchers.indexOf(Math.max(...watchers))).pause();
    for (const one of machine) signalProcess(one, 'SIGSTOP');
    const next = await guarantee('no recovery', () =>
      waitFor('a commit on another member', DEADLINE_MS, () =>
        cluster
          .others(old.name)
          .find(({ postgresPort }) => writer.acknowledged.at(-1)?.server === postgresPort),
      ),
    );
    await writer.stop();
    await everyRow(writer, next, DEADLINE_MS);
  } finally {
    await writer.stop();
  }
});
