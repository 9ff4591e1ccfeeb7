/** What docs/guide/operations.md says of the first weeks: another release of the daemon, and a full etcd. */
import { chmodSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  SteadyWriter,
  TENURE,
  waitFor,
} from '../../support/lab/index.ts';
import { logged, logMark, pair, replicates, tellOnFailure } from '../daemon/watching.ts';
import { guardIs } from './guarded.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 45_000;
const TTL = 10;
const MARK = 'this is the second release';
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  install(TENURE[0] as string);
  cluster = await Cluster.start(lab, {
    nodes: 2,
    haproxy: false,
    daemon: [current()],
    dcs: { ttl: TTL },
  });
}, 90_000);
afterAll(() => lab.close());

const current = (): string => join(lab.folder, 'tenure');

/** As packages do: the name leads to another file from one moment to the next. */
function install(program: string): void {
  symlinkSync(program, `${current()}.new`);
  renameSync(`${current()}.new`, current());
}

async function pause(on: boolean): Promise<void> {
  const { primary } = await pair(cluster);
  await primary.rest('/config', { method: 'PATCH', body: { pause: on || null } });
  for (const node of cluster.nodes) {
    await waitFor(`${node.name} to ${on ? 'pause' : 'go on'}`, DEADLINE_MS, async () => {
      const shown = (await node.rest('/patroni')).json as { pause?: boolean };
      return (shown.pause ?? false) === on;
    });
  }
}

async function upgrade(node: Node): Promise<void> {
  const postmaster = node.postmaster();
  expect(await node.stop()).toEqual({ code: 0, signal: null });
  expect(node.postmaster(), 'PostgreSQL goes on without its daemon').toEqual(postmaster);
  const mark = logMark(node);
  await node.start();
  await guarantee('no recovery', () =>
    waitFor(`${node.name} to answer again`, DEADLINE_MS, async (seen) => {
      const answer = await node.rest('/patroni').catch(() => undefined);
      seen(answer?.text ?? 'no answer');
      return (answer?.json as { state?: string } | undefined)?.state === 'running';
    }),
  );
  expect(mark.since()).toContain(MARK);
}

it('an upgrade of all daemons in pause stops no PostgreSQL and moves no leader', async () => {
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  const writer = await SteadyWriter.start({ port: primary.postgresPort, table: 'upgraded' });
  lab.onClose(() => writer.stop());
  const before = cluster.nodes.map((node) => node.postmaster());
  const from = performance.now();

  const second = join(lab.folder, 'second-release');
  writeFileSync(second, `#!/bin/sh\necho '${MARK}'\nexec ${TENURE.join(' ')} "$@"\n`);
  chmodSync(second, 0o755);
  install(second);
  await pause(true);
  await upgrade(replica);
  await upgrade(primary);
  // The lease may have expired meanwhile, and the lab's retry_timeout leaves little time for a new one.
  await waitFor('a renewed lease of the leader key', DEADLINE_MS, async () => {
    const { status, json } = await primary.rest('/leader');
    const { tenure } = json as { tenure: { lease?: { time_left_ms: number } } };
    return status === 200 && (tenure.lease?.time_left_ms ?? 0) > (TTL * 1000) / 2;
  });
  await pause(false);

  expect((await cluster.healthy(DEADLINE_MS)).name).toBe(primary.name);
  expect(cluster.nodes.map((node) => node.postmaster())).toEqual(before);
  await guardIs(primary, 'armed');
  await writer.acknowledges(20);
  expect(writer.unknown).toEqual([]);
  expect(writer.longestGap(from).ms).toBeLessThan(2000);
  await writer.stop();
  await everyRow(writer, replica, DEADLINE_MS);
  await replicates(primary, replica);
});

it('a primary that crashes before its standbys have a raised max_connections does not leave them behind', async () => {
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  const parameters = { max_connections: 77 };
  await primary.rest('/config', { method: 'PATCH', body: { postgresql: { parameters } } });
  for (const node of cluster.nodes) {
    await waitFor(`pending_restart of ${node.name}`, DEADLINE_MS, async () =>
      (await node.rest('/patroni')).text.includes('pending_restart'),
    );
  }
  const mark = logMark(replica);
  primary.killPostmaster();
  await guarantee('no recovery', () =>
    logged(replica, mark, /restarting the standby: its replay is paused/, DEADLINE_MS),
  );
  expect(await cluster.healthy(DEADLINE_MS)).toBe(primary);
  await replicates(primary, replica);
  for (const node of cluster.nodes)
    expect(await node.query('SHOW max_connections')).toEqual([{ max_connections: '77' }]);
});

/** The standby is away while the primary runs with more, and the configuration is what it was when it is back. */
it('a standby follows a primary that still runs with a max_connections that was lowered again', async () => {
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  const wanted = async (connections: number, waits: boolean): Promise<void> => {
    const parameters = { max_connections: connections };
    await primary.rest('/config', { method: 'PATCH', body: { postgresql: { parameters } } });
    await waitFor(`pending_restart ${waits} on ${primary.name}`, DEADLINE_MS, async () => {
      const { text } = await primary.rest('/patroni');
      return text.includes('pending_restart') === waits;
    });
  };
  const [shown] = await replica.query<{ max_connections: string }>('SHOW max_connections');
  const before = Number(shown?.max_connections);
  await replica.stop();
  await wanted(before + 11, true);
  const restart = { method: 'POST', deadlineMs: DEADLINE_MS };
  expect(await primary.rest('/restart', restart)).toMatchObject({ status: 200 });
  await wanted(before, true);
  const mark = logMark(replica);
  await replica.start();
  await guarantee('no recovery', () =>
    logged(replica, mark, /its replay is paused until max_connections is/, DEADLINE_MS),
  );
  await replicates(primary, replica);
});

async function fillUp(): Promise<void> {
  const { etcd } = cluster;
  const one = etcd.member(0);
  await one.stop();
  one.configure(`${one.name}=${one.peerUrl}`, [`--quota-backend-bytes=${2 * 1024 * 1024}`]);
  await one.start();
  await etcd.ready();
  await waitFor('etcd to be full', 20_000, async () => {
    const refused = await etcd.put('/fill', 'x'.repeat(100_000)).catch(String);
    return refused?.includes('database space exceeded');
  });
}

async function makeRoom(): Promise<void> {
  const { etcd } = cluster;
  await etcd.delete('/fill');
  const status = await etcd.etcdctl(['endpoint', 'status', '-w', 'json']);
  const revision = /"revision":(\d+)/.exec(status)?.[1] ?? '';
  await etcd.etcdctl(['compact', '--physical', revision]);
  await etcd.etcdctl(['defrag']);
  await etcd.etcdctl(['alarm', 'disarm']);
}

it('a full etcd is said by every daemon, costs no primary, and is over once there is room', {
  timeout: 120_000,
}, async () => {
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  const writer = await SteadyWriter.start({ port: primary.postgresPort, table: 'filled' });
  lab.onClose(() => writer.stop());
  const marks = cluster.nodes.map((node) => ({ node, mark: logMark(node) }));
  const postmasters = cluster.nodes.map((node) => node.postmaster());
  await fillUp();
  for (const { node, mark } of marks) {
    await logged(node, mark, /ERROR: etcd rejects writes, .*database space exceeded/);
  }
  const renewals = async (): Promise<number> => {
    const { text } = await primary.rest('/metrics');
    return Number(/^tenure_lease_renewal_seconds_count\{.*\} (\d+)$/m.exec(text)?.[1]);
  };
  const before = await renewals();
  // Every TTL / 6: longer than the lease would have lasted without them.
  await waitFor('renewals for more than ttl', 3 * TTL * 1000, async (seen) => {
    const now = await renewals();
    seen(`${now - before} renewals`);
    return now - before >= 7;
  });
  await guarantee('two writers', async () =>
    expect(await cluster.primaries()).toEqual([primary.name]),
  );
  const refused = await primary.rest('/switchover', {
    method: 'POST',
    body: { leader: primary.name, candidate: replica.name },
    deadlineMs: 20_000,
  });
  expect(refused.status).toBe(503);
  expect(refused.text).toMatch(/^failed to write failover key into DCS/);

  await makeRoom();
  for (const { node, mark } of marks) await logged(node, mark, /etcd accepts writes again/);
  expect(await cluster.healthy()).toBe(primary);
  expect(cluster.nodes.map((node) => node.postmaster())).toEqual(postmasters);
  await replicates(primary, replica);
  await writer.acknowledges(10);
  expect(writer.unknown).toEqual([]);
});
