/** Behavior that Patroni's users rely on, in one cluster: each test starts where the previous one ended. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { flushArchiver, WalArchive } from '../../support/lab/archive.ts';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 60_000;
const poll = { timeout: DEADLINE_MS, interval: 100 };
let lab: Lab;
let cluster: Cluster;
let archive: WalArchive;

beforeAll(async () => {
  lab = Lab.open();
  archive = new WalArchive(lab);
  cluster = await Cluster.create(lab, {
    scope: 'compat',
    haproxy: false,
    dcs: {
      ttl: 30,
      loop_wait: 5,
      synchronous_mode: true,
      maximum_lag_on_syncnode: 1_000_000,
      // As with Patroni, a replica passes its check although no leader tells how far behind it is.
      tenure: { maximum_lag_on_reads: 0 },
      postgresql: {
        parameters: { ...archive.parameters, synchronous_commit: 'remote_apply' },
        recovery_conf: { restore_command: `cp ${archive.folder}/%f %p` },
      },
    },
  });
  for (const node of cluster.nodes) {
    const note = `sh -c 'echo "$1 $2" >> ${join(node.folder, 'told')}' x`;
    node.configure({ postgresql: { callbacks: { on_stop: note, on_role_change: note } } });
  }
  await cluster.startDaemons();
  await cluster.healthy(DEADLINE_MS);
}, 120_000);
afterAll(() => lab.close());

async function key(name: string): Promise<Record<string, unknown>> {
  return JSON.parse((await cluster.etcd.get(`/service/compat/${name}`))?.value ?? '{}');
}

function synchronous(not?: Node): Promise<Node> {
  return waitFor('a synchronous standby', DEADLINE_MS, async () => {
    const { sync_standby } = await key('sync');
    return cluster.nodes.find((node) => node !== not && node.name === sync_standby);
  });
}

async function pause(primary: Node, on: boolean, more = {}): Promise<void> {
  const body = { pause: on, ...more };
  expect((await primary.rest('/config', { method: 'PATCH', body })).status).toBe(200);
  for (const { name } of cluster.nodes)
    await expect.poll(async () => (await key(`members/${name}`)).pause === true, poll).toBe(on);
}

it('replaces a synchronous standby in a pause when its replay, daemon or server stops', async () => {
  const primary = await cluster.waitForPrimary();
  const first = await synchronous();
  await pause(primary, true);
  await first.query('SELECT pg_wal_replay_pause()');
  await primary.query('CREATE TABLE numbers AS SELECT generate_series(1, 50000)');
  const second = await synchronous(first);
  await first.query('SELECT pg_wal_replay_resume()');
  await guarantee('no recovery', () =>
    expect.poll(() => first.query('SELECT FROM numbers LIMIT 1'), poll).toHaveLength(1),
  );

  await second.stop();
  expect(await key('sync')).toMatchObject({ sync_standby: first.name });
  expect(second.postmaster()).toBeDefined();
  await second.start();

  await first.killPostgres();
  expect((await synchronous(first)).name).toBe(second.name);
  await expect.poll(() => key(`members/${first.name}`), poll).toMatchObject({ state: 'stopped' });
  await pause(primary, false, { synchronous_mode: false });
}, 240_000);

it('calls on_role_change with demoted, after on_stop, when the primary cannot start', async () => {
  const old = await cluster.healthy(DEADLINE_MS);
  writeFileSync(join(old.dataDir, 'postgresql.auto.conf'), 'no_such_setting = 1\n');
  await old.killPostgres();
  await expect
    .poll(() => readFileSync(join(old.folder, 'told'), 'utf8'), poll)
    .toBe('on_stop primary\non_role_change demoted\n');
  const primary = await cluster.waitForPrimary();
  await expect
    .poll(() => readFileSync(primary.log, 'utf8'), poll)
    .toContain('promoted self to leader');
  expect(readFileSync(old.log, 'utf8')).toContain('after trying and failing to start postgres');
}, 240_000);

it('restores a replica without a leader, which is in archive recovery until one returns', async () => {
  const primary = await cluster.waitForPrimary();
  const [node, other] = cluster.others(primary.name) as [Node, Node];
  await Promise.all([node.stop(), other.stop()]);
  await archive.backUp(primary);
  await primary.query('CREATE TABLE archived AS SELECT 1 AS one');
  await flushArchiver(primary);
  await primary.stop();
  rmSync(node.dataDir, { recursive: true });
  const command = `sh -c 'mkdir ${node.dataDir} && cp -r ${lab.folder}/backup/* ${node.dataDir}' x`;
  node.configure({
    tags: { nofailover: true },
    postgresql: { create_replica_methods: ['basebackup', 'copy'], copy: { command, no_leader: 1 } },
  });
  await node.start();
  await guarantee('bad restore', () =>
    expect.poll(() => node.query('TABLE archived'), poll).toEqual([{ one: 1 }]),
  );

  const shows = async (state: string, metric: number, status: number): Promise<void> => {
    const fields = { replication_state: state };
    await expect.poll(() => key(`members/${node.name}`), poll).toMatchObject(fields);
    await expect.poll(async () => (await node.rest('/patroni')).json, poll).toMatchObject(fields);
    await expect
      .poll(async () => (await node.rest('/metrics')).text, poll)
      .toMatch(new RegExp(`^patroni_postgres_in_archive_recovery\\S* ${metric}$`, 'm'));
    await expect
      .poll(
        async () => (await node.rest('/replica?replication_state=in+archive+recovery')).status,
        poll,
      )
      .toBe(status);
  };
  await shows('in archive recovery', 1, 200);
  expect(await cluster.leader()).toBeUndefined();
  await primary.start();
  await guarantee('no recovery', () => shows('streaming', 0, 503));
}, 240_000);
