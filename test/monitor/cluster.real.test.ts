/** The cluster status of a real cascade, n1 -> n2 -> n3. The tests share the cluster and run in order. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import type { ClusterStatus, MemberStatus } from '../../src/protocol/cluster-status.ts';
import { clusterStatus } from '../../src/protocol/status-schemas.ts';
import { tellOnFailure } from '../e2e/daemon/watching.ts';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../support/lab/index.ts';
import { signalProcess } from '../support/lab/processes.ts';

const DEADLINE = { timeout: 60_000, interval: 200 };
const schema = clusterStatus();
let lab: Lab;
let cluster: Cluster;
let n1: Node;
let n2: Node;
let n3: Node;

beforeAll(async () => {
  lab = Lab.open();
  const parameters = {
    max_connections: 30,
    log_statement: 'all',
    logging_collector: 'on',
    archive_mode: 'on',
    archive_command: `test -e ${join(lab.folder, 'archive-works')}`,
  };
  const dcs = { ttl: 12, retry_timeout: 3, failsafe_mode: true, postgresql: { parameters } };
  cluster = await Cluster.create(lab, { haproxy: false, dcs });
  [n1, n2, n3] = [cluster.node('n1'), cluster.node('n2'), cluster.node('n3')];
  for (const node of cluster.nodes)
    node.configure({
      postgresql: { parameters: { log_directory: node.folder, log_filename: 'statements.log' } },
    });
  n3.configure({ tags: { nofailover: true, replicatefrom: 'n2' } });
  await n1.start();
  await cluster.waitForPrimary();
  await Promise.all([n2.start(), n3.start()]);
  await guarantee('no recovery', async () => {
    await waitFor('the cascade', 90_000, async () => {
      const sql =
        "SELECT 1 FROM pg_stat_replication WHERE application_name = 'n3' AND replay_lsn IS NOT NULL";
      return (await n2.query(sql)).length === 1;
    });
  });
}, 180_000);
beforeEach(() => tellOnFailure(cluster.nodes, 10));
afterAll(() => lab.close());

async function status(node: Node): Promise<ClusterStatus> {
  return schema.parse((await node.rest('/api/db/status', { deadlineMs: 20_000 })).json);
}

async function member(asked: Node, { name }: Node): Promise<MemberStatus | undefined> {
  return (await status(asked)).members.find((one) => one.name === name);
}

async function eventually(read: () => Promise<unknown>, expected: object): Promise<void> {
  await expect.poll(read, DEADLINE).toMatchObject(expected);
}

/** Monitoring queries so far, by PostgreSQL's statement log. */
function queries(node: Node): number {
  const log = readFileSync(join(node.folder, 'statements.log'), 'utf8');
  return log.match(/LOG: +statement: .*tenure_statistics/g)?.length ?? 0;
}

it('checks every server while nobody is looking', async () => {
  await expect.poll(() => Math.min(...cluster.nodes.map(queries)), DEADLINE).toBeGreaterThan(0);
});

it('shows a failing archive and its repair', async () => {
  await eventually(() => status(n2), {
    state: 'degraded',
    problems: ['n1: WAL archiving is failing'],
  });
  writeFileSync(join(lab.folder, 'archive-works'), '');
  await n1.query('CREATE TABLE t (n int); SELECT pg_switch_wal()');
  await eventually(() => member(n2, n1), { server: { archive: { state: 'ok', pendingFiles: 0 } } });
});

it('shows the cascade on every daemon', async () => {
  const lsn = expect.stringMatching(/^0\/[0-9A-F]+$/);
  const idle = {
    sentLsn: lsn,
    writeLsn: lsn,
    flushLsn: lsn,
    replayLsn: lsn,
    lagBytes: 0,
    lagSeconds: 0,
  };
  const server = {
    inRecovery: false,
    connections: { max: 30, byState: { active: expect.any(Number) } },
    slots: expect.arrayContaining([
      { name: 'n2', type: 'physical', active: true, retainedBytes: 0, lost: false },
    ]),
    walDisk: { freeBytes: expect.any(Number) },
  };
  for (const node of cluster.nodes) {
    await eventually(() => status(node), {
      source: node.name,
      state: 'healthy',
      problems: [],
      leader: { name: 'n1', leaseLeftMs: expect.any(Number) },
      failoverCandidate: 'n2',
      members: [
        { role: 'primary', server, replication: null, promotion: null },
        { state: 'streaming', replication: { upstream: 'n1', ...idle } },
        { replication: { upstream: 'n2', ...idle }, promotion: { eligible: false } },
      ],
    });
  }
});

it.each([1, 50])('queries each server at most every 0.9 s for %i viewers', async (viewers) => {
  const startedAt = performance.now();
  const before = cluster.nodes.map(queries);
  const view = async (_: unknown, index: number): Promise<void> => {
    const collections = new Set<string>();
    const node = cluster.node(`n${(index % 3) + 1}`);
    await waitFor(
      'five collections',
      60_000,
      async () => collections.add((await status(node)).collectedAt).size >= 5,
      200,
    );
  };
  await Promise.all(Array.from({ length: viewers }, view));
  const sent = cluster.nodes.map((node, index) => queries(node) - (before[index] ?? 0));
  expect(Math.min(...sent)).toBeGreaterThan(0);
  expect(Math.max(...sent)).toBeLessThanOrEqual(
    Math.ceil((performance.now() - startedAt) / 900) + 1,
  );
});

it('shows a growing lag while replay is paused, but not for the standby below', async () => {
  await n2.query('SELECT pg_wal_replay_pause()');
  const pausedAt = performance.now();
  await n1.query('INSERT INTO t SELECT generate_series(1, 1000)');
  const lag = async (): Promise<unknown> => (await member(n3, n2))?.replication?.lagSeconds;
  await expect.poll(lag, DEADLINE).toBeGreaterThan(2);
  expect(await lag()).toBeLessThan((performance.now() - pausedAt) / 1000 + 2);
  await eventually(() => member(n1, n3), { replication: { lagBytes: 0, lagSeconds: 0 } });
  await n2.query('SELECT pg_wal_replay_resume()');
  await expect.poll(lag, DEADLINE).toBe(0);
});

it('gives up its connection when max_connections is reached, and the member stays healthy', async () => {
  const clients: Awaited<ReturnType<Node['connect']>>[] = [];
  onTestFinished(async () => void (await Promise.all(clients.map((client) => client.end()))));
  const fill = async (): Promise<unknown> => {
    try {
      for (;;) clients.push(await n3.connect());
    } catch {
      return await member(n1, n3);
    }
  };
  await eventually(fill, {
    stale: expect.stringContaining('too many clients'),
    health: { failureCount: 0 },
    server: { inRecovery: true, connections: null },
  });
});

it('answers while its own PostgreSQL is frozen', async () => {
  const processes = n3.postgresProcesses();
  try {
    for (const process of processes) signalProcess(process, 'SIGSTOP');
    await eventually(() => status(n3), {
      state: 'degraded',
      members: [{ stale: null }, { stale: null }, { server: null, health: { healthy: false } }],
    });
  } finally {
    for (const process of processes) signalProcess(process, 'SIGCONT');
  }
  await guarantee('no recovery', () => eventually(() => status(n3), { state: 'healthy' }));
});

it('answers while etcd is frozen', async () => {
  const etcd = cluster.etcd.member(0);
  etcd.pause();
  try {
    await eventually(() => status(n2), {
      etcd: { reachable: false, lastReadAt: expect.any(String) },
      problems: expect.arrayContaining([expect.stringContaining('n2 cannot read etcd')]),
      leader: { name: 'n1' },
      members: [{ stale: null }, { stale: null }, { stale: null }],
    });
  } finally {
    etcd.resume();
  }
  await guarantee('no recovery', () => eventually(() => status(n2), { state: 'healthy' }));
});

it('follows the death of the leader, the failover and the return to health', async () => {
  const dead = await cluster.waitForPrimary();
  const successor = dead === n1 ? n2 : n1;
  await dead.killEverything();
  await eventually(() => status(successor), {
    state: 'degraded',
    leader: { name: dead.name, leaseLeftMs: expect.any(Number) },
  });
  await guarantee('no recovery', () =>
    eventually(() => status(successor), {
      state: 'failover_complete',
      leader: { name: successor.name },
    }),
  );
  // Nobody has asked n3 since the death.
  expect(await member(n3, dead)).toMatchObject({
    state: 'unknown',
    server: null,
    health: { healthy: false, downSince: expect.any(String) },
  });
  await dead.start();
  await guarantee('no recovery', () =>
    eventually(() => status(n3), { state: 'healthy', problems: [] }),
  );
  const { failovers, members } = await status(n3);
  expect(failovers[0]).toMatchObject({ kind: 'failover', from: dead.name, to: successor.name });
  expect(members.map(({ decisions }) => decisions.length)).not.toContain(0);
}, 180_000);
