/** Follows docs/recovery/external-etcd.md, on one synchronous cluster under a writer. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster, Lab, type Node, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { CHECKOUT } from '../../support/lab/lab.ts';
import { run } from '../../support/lab/run.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 90_000;
const TEST = { timeout: 300_000 };
const PREFIX = '/service/demo/';
/** Set after the snapshot, so that neither the snapshot nor `bootstrap.dcs` has it. */
const NEWER_CONFIG = { maximum_lag_on_failover: 2_000_000 };

const lab = Lab.open();
const snapshot = join(lab.folder, 'snapshot.db');
let cluster: Cluster;
let writer: SteadyWriter;
let oldPrimary: Node;

function tenurectl(...args: readonly string[]): Promise<string> {
  const program = join(CHECKOUT, 'bin', 'tenurectl');
  return run([program, '-c', cluster.node('n1').configFile, '--strict', ...args]);
}

async function stored(key: string): Promise<Readonly<Record<string, unknown>>> {
  return JSON.parse((await cluster.etcd.get(`${PREFIX}${key}`))?.value ?? '{}');
}

function synchronousStandby(primary: Node): Promise<string> {
  return waitFor(`a synchronous standby of ${primary.name}`, DEADLINE_MS, async () => {
    const { leader, sync_standby: name } = await stored('sync');
    return leader === primary.name && typeof name === 'string' && !name.includes(',') && name;
  });
}

/** A file that only this node has: a clone or a rewind removes it. */
const marker = (node: Node): string => join(node.dataDir, `marker-${node.name}`);

/** Asks PostgreSQL, because the daemons are stopped for part of the time. */
async function isPrimary(node: Node): Promise<boolean> {
  const rows = await node.query('SELECT WHERE NOT pg_is_in_recovery()').catch(() => []);
  return rows.length === 1;
}

/** Every node that was seen running as a primary during `procedure`. */
async function primariesDuring(procedure: () => Promise<void>): Promise<readonly string[]> {
  const primaries = new Set<string>();
  let done = false;
  const sample = async (): Promise<boolean> => {
    const last = done;
    for (const node of cluster.nodes) if (await isPrimary(node)) primaries.add(node.name);
    return last;
  };
  await Promise.all([
    waitFor('the procedure to finish', TEST.timeout, sample, 200),
    procedure().finally(() => {
      done = true;
    }),
  ]);
  return [...primaries];
}

/** Step 1 without etcd. Log lines start with their time, so they sort by it. */
function lastPrimaryByLogs(): Node {
  const lines = cluster.nodes.flatMap(({ log }) => readFileSync(log, 'utf8').split('\n'));
  const newest = lines
    .filter((line) => line.includes('the leader with the lock'))
    .sort()
    .at(-1);
  return cluster.node(/I am \((\w+)\)/.exec(newest ?? '')?.[1] ?? '');
}

/** Step 2. */
async function stopDaemons(primary: Node): Promise<void> {
  await Promise.all(cluster.others(primary.name).map((node) => node.stop(DEADLINE_MS)));
  await primary.stop(DEADLINE_MS);
}

/** Step 3. */
async function replaceEtcd(contents: 'snapshot' | 'empty'): Promise<void> {
  const member = cluster.etcd.member(0);
  const dataDir = join(lab.path('etcd', member.name), 'data');
  await member.stop();
  renameSync(dataDir, `${dataDir}.before-${contents}`);
  if (contents === 'snapshot') {
    const restore = [
      ...['snapshot', 'restore', snapshot, `--name=${member.name}`, `--data-dir=${dataDir}`],
      `--initial-cluster=${member.name}=${member.peerUrl}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
      '--initial-cluster-token=restored',
    ];
    // etcd 3.6 has this command only in etcdutl, which 3.4 lacks.
    await cluster.etcd.etcdctl(restore).catch(() => run(['etcdutl', ...restore]));
  }
  await member.start();
  await cluster.etcd.ready(DEADLINE_MS);
}

/** Steps 5 and 6. */
async function startDaemons(primary: Node): Promise<void> {
  await primary.start();
  await waitFor(`${primary.name} to be the leader`, DEADLINE_MS, async () => {
    return (await cluster.leader()) === primary.name && isPrimary(primary);
  });
  await Promise.all(cluster.others(primary.name).map((node) => node.start()));
  await cluster.healthy(DEADLINE_MS);
}

async function expectNothingLost(primary: Node): Promise<void> {
  await synchronousStandby(primary);
  await writer.acknowledges(5, DEADLINE_MS);
  for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
  expect(cluster.nodes.map(marker).filter((file) => !existsSync(file))).toEqual([]);
  expect(await stored('config')).toMatchObject({ ...NEWER_CONFIG, synchronous_mode: true });
}

beforeAll(async () => {
  cluster = await Cluster.start(lab, {
    dcs: { ttl: 10, retry_timeout: 4, synchronous_mode: true },
  });
  oldPrimary = await cluster.healthy(DEADLINE_MS);
  await synchronousStandby(oldPrimary);
  writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 100 });
  await cluster.etcd.etcdctl(['snapshot', 'save', snapshot]);
  await oldPrimary.rest('/config', {
    method: 'PATCH',
    body: NEWER_CONFIG,
    deadlineMs: DEADLINE_MS,
  });
  await tenurectl('switchover', '--candidate', await synchronousStandby(oldPrimary), '--force');
  await cluster.waitForPrimary({ not: oldPrimary.name, deadlineMs: DEADLINE_MS });
  await cluster.healthy(DEADLINE_MS);
  await writer.acknowledges(5, DEADLINE_MS);
  for (const node of cluster.nodes) writeFileSync(marker(node), '');
}, TEST.timeout);
afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

test('a lost etcd is restored from a snapshot that names the wrong leader', TEST, async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  const primaries = await primariesDuring(async () => {
    await cluster.etcd.member(0).kill();
    await waitFor(
      'the primary to be demoted',
      DEADLINE_MS,
      async () => !(await isPrimary(primary)),
      200,
    );
    expect(lastPrimaryByLogs().name).toBe(primary.name);
    await stopDaemons(primary);
    await replaceEtcd('snapshot');
    expect((await cluster.etcd.get(`${PREFIX}leader`))?.value).toBe(oldPrimary.name);
    expect((await stored('sync')).leader).toBe(oldPrimary.name);
    await cluster.etcd.etcdctl(['del', '--prefix', PREFIX]); // Step 4.
    await startDaemons(primary);
  });
  expect(primaries).toEqual([primary.name]);
  await expectNothingLost(primary);
});

test(
  'a working etcd is replaced by an empty one while PostgreSQL keeps running',
  TEST,
  async () => {
    const primary = await cluster.healthy(DEADLINE_MS);
    const postmasters = cluster.nodes.map((node) => node.postmaster()?.pid ?? 'stopped');
    const primaries = await primariesDuring(async () => {
      await tenurectl('pause', '--wait');
      await stopDaemons(primary);
      await replaceEtcd('empty');
      expect(await cluster.etcd.list(PREFIX)).toEqual([]);
      await startDaemons(primary);
      await tenurectl('resume', '--wait'); // Step 7.
    });
    expect(primaries).toEqual([primary.name]);
    await expectNothingLost(primary);
    expect(cluster.nodes.map((node) => node.postmaster()?.pid)).toEqual(postmasters);
  },
);

test('a failover afterwards keeps every acknowledged row', TEST, async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  await synchronousStandby(primary);
  // A failure of the previous test leaves the cluster paused, and then it must not fail over.
  expect(await stored('config')).not.toHaveProperty('pause', true);
  await primary.killEverything();
  const next = await cluster.waitForPrimary({ not: primary.name, deadlineMs: DEADLINE_MS });
  await writer.acknowledges(5, DEADLINE_MS);
  await everyRow(writer, next, DEADLINE_MS);
});
