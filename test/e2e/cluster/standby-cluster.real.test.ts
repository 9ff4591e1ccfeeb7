/** A primary site (n1, n2) and a standby cluster (s1, s2), each with its own etcd. The tests build on each other. */

import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { flushArchiver, WalArchive } from '../../support/lab/archive.ts';
import { Etcd } from '../../support/lab/etcd.ts';
import { Cluster, guarantee, Lab, Node, waitFor } from '../../support/lab/index.ts';
import { CHECKOUT } from '../../support/lab/lab.ts';
import { logged, logMark, pair, replicates, saidBy, tellOnFailure } from '../daemon/watching.ts';
import { PATRONI } from './patroni.ts';

vi.setConfig({ testTimeout: 180_000 });
const WAIT_MS = 90_000;
const poll = <T>(probe: () => T) => expect.poll(probe, { timeout: WAIT_MS, interval: 200 });

let lab: Lab;
let etcdLab: Lab;
let remote: Cluster;
let etcd: Etcd;
let archive: WalArchive;
let s1: Node;
let s2: Node;

const hosts = (nodes: readonly Node[]): string =>
  nodes.map(({ address, postgresPort }) => `${address}:${postgresPort}`).join();
const status = async (node: Node, path: string): Promise<number> => (await node.rest(path)).status;
const callbacks = ({ folder }: Node): string => readFileSync(join(folder, 'callbacks'), 'utf8');

async function send(node: Node, method: string, path: string, body: object): Promise<void> {
  const answer = await node.rest(path, { method, body, deadlineMs: WAIT_MS });
  expect(answer.status, answer.text).toBe(200);
}

async function setting(node: Node, name: string): Promise<unknown> {
  return (await node.query('SELECT current_setting($1) AS value', [name]))[0]?.value;
}

async function streams(node: Node, from: Node): Promise<void> {
  const sql = "SELECT sender_port FROM pg_stat_wal_receiver WHERE status = 'streaming'";
  await guarantee('no recovery', () =>
    poll(() => node.query(sql)).toEqual([{ sender_port: from.postgresPort }]),
  );
}

/** The standby leader and its replica. */
async function standbyPair(): Promise<readonly [Node, Node]> {
  const leader = await guarantee('no recovery', () =>
    waitFor(
      'a standby leader',
      WAIT_MS,
      async () => {
        for (const node of [s1, s2])
          if ((await status(node, '/standby-leader')) === 200) return node;
        return undefined;
      },
      200,
    ),
  );
  const replica = leader === s1 ? s2 : s1;
  await streams(replica, leader);
  return [leader, replica];
}

beforeAll(async () => {
  lab = Lab.open();
  etcdLab = Lab.open();
  archive = new WalArchive(lab);
  const dcs = { ttl: 10, retry_timeout: 4, maximum_lag_on_failover: 2 ** 30 };
  remote = await Cluster.start(lab, {
    nodes: 2,
    haproxy: false,
    dcs: {
      ...dcs,
      slots: { site_b: { type: 'physical' } },
      postgresql: { parameters: archive.parameters },
    },
  });
  etcd = await Etcd.start(etcdLab, 1);
  const member = async (name: string): Promise<Node> => {
    const script = join(lab.path(name), 'callback');
    writeFileSync(script, `#!/bin/sh\necho "$1 $2" >> ${script}s\n`, { mode: 0o755 });
    return await Node.create(lab, {
      scope: 'site-b',
      name,
      etcdHosts: etcd.hosts,
      dcs: {
        ...dcs,
        synchronous_mode: true,
        standby_cluster: {
          host: hosts(remote.nodes),
          primary_slot_name: 'site_b',
          recovery_min_apply_delay: '5ms',
        },
        postgresql: {
          parameters_standby_leader: { work_mem: '7MB' },
          parameters_replica: { work_mem: '3MB' },
        },
      },
      config: { postgresql: { callbacks: { on_role_change: script } } },
    });
  };
  [s1, s2] = [await member('s1'), await member('s2')];
  await Promise.all([s1.start(), s2.start()]);
}, 180_000);
beforeEach(() => tellOnFailure([...remote.nodes, s1, s2]));
afterAll(() => Promise.all([lab.close(), etcdLab.close()]));

it('bootstraps from the remote primary, and is healthy without accepting writes', async () => {
  const [leader, replica] = await standbyPair();
  const primary = await remote.healthy();
  await streams(leader, primary);
  await replicates(primary, replica);
  const paths = ['/standby-leader', '/leader', '/read-only', '/primary', '/replica'];
  expect(await Promise.all(paths.map((path) => status(leader, path)))).toEqual([
    200, 200, 200, 503, 503,
  ]);
  const settings = (node: Node) =>
    Promise.all(
      ['primary_slot_name', 'recovery_min_apply_delay', 'work_mem'].map((name) =>
        setting(node, name),
      ),
    );
  await poll(() => settings(leader)).toEqual(['site_b', '5ms', '7MB']);
  await poll(() => settings(replica)).toEqual([replica.name, '0', '3MB']);
  expect(
    await primary.query("SELECT FROM pg_replication_slots WHERE slot_name IN ('s1', 's2')"),
  ).toEqual([]);
  await poll(
    async () => (await replica.rest('/api/db/status', { deadlineMs: WAIT_MS })).json,
  ).toMatchObject({ state: 'healthy', problems: [], failoverCandidate: replica.name });
  await poll(async () => (await leader.rest('/metrics')).text).toMatch(
    /^patroni_standby_leader\S* 1$.*^failover_primary_healthy\S* 1$/ms,
  );
});

it('gives doctor no failover or archive findings', async () => {
  const findings = async (): Promise<readonly string[]> => {
    const args = ['-c', s1.configFile, 'doctor', '-f', 'json'];
    const { stdout } = await execa(join(CHECKOUT, 'bin', 'tenurectl'), args, { reject: false });
    const report = JSON.parse(stdout) as { findings: { id: string }[] };
    return report.findings.map(({ id }) => id).filter((id) => /^(failover|archive)/.test(id));
  };
  await poll(findings).toEqual([]);
});

it('switches over in a pause without a restart, restarts and reinitializes', async () => {
  const [former, leader] = await standbyPair();
  const postmaster = former.postmaster();
  await send(former, 'PATCH', '/config', { pause: true });
  await send(former, 'POST', '/switchover', { leader: former.name, candidate: leader.name });
  await streams(former, leader);
  expect(former.postmaster()?.pid).toBe(postmaster?.pid);
  await poll(() => setting(former, 'work_mem')).toBe('3MB');
  await poll(() => callbacks(former)).toMatch(/on_role_change replica\n$/);
  await poll(() => callbacks(leader)).toMatch(/on_role_change standby_leader\n$/);
  await send(former, 'PATCH', '/config', { pause: null });
  await send(leader, 'POST', '/restart', { role: 'standby_leader' });
  const mark = logMark(former);
  await send(former, 'POST', '/reinitialize', {});
  await guarantee('no recovery', () => logged(former, mark, /reinitialized from/));
  await streams(former, leader);
  await replicates(await remote.healthy(), former);
});

it('is rewound when the remote cluster fails over to a member with less WAL', async () => {
  const [leader, replica] = await standbyPair();
  const { primary, replica: next } = await pair(remote);
  await next.stop();
  await primary.query('CREATE TABLE lost ()');
  await replicates(primary, replica);
  await primary.killEverything();
  await next.start();
  await guarantee('no recovery', async () => {
    for (const node of [leader, replica]) await poll(() => saidBy(node)).toContain('rewound to');
  });
  await primary.start();
  await streams(leader, next);
  await streams(replica, leader);
  await replicates(await remote.healthy(), replica);
  await guarantee('two writers', async () =>
    expect(await replica.query("SELECT to_regclass('lost') AS found")).toEqual([{ found: null }]),
  );
});

it('keeps PostgreSQL running when the daemon dies, and elects the replica', async () => {
  const [former, next] = await standbyPair();
  const postmaster = former.postmaster();
  await former.kill();
  await guarantee('no recovery', () => poll(() => status(next, '/standby-leader')).toBe(200));
  await former.start();
  await streams(former, next);
  expect(former.postmaster()?.pid).toBe(postmaster?.pid);
});

it('follows a remote switchover while its own etcd is down', async () => {
  const [leader, replica] = await standbyPair();
  const postmaster = leader.postmaster();
  const { primary, replica: next } = await pair(remote);
  await etcd.member(0).kill();
  await guarantee('two writers', () => poll(() => status(leader, '/standby-leader')).toBe(503));
  await send(primary, 'POST', '/switchover', { leader: primary.name, candidate: next.name });
  await streams(leader, next);
  await replicates(next, replica);
  expect(leader.postmaster()?.pid).toBe(postmaster?.pid);
  await etcd.member(0).start();
});

it('is not promoted by an empty etcd, even without bootstrap.dcs and patroni.dynamic.json', async () => {
  for (const node of [s1, s2]) {
    await node.kill();
    rmSync(join(node.dataDir, 'patroni.dynamic.json'));
    node.configure({ namespace: '/empty', bootstrap: undefined });
  }
  await Promise.all([s1.start(), s2.start()]);
  const [leader, replica] = await standbyPair();
  await replicates(await remote.healthy(), replica);
  await poll(async () => (await leader.rest('/config')).json).toHaveProperty(
    'standby_cluster.host',
  );
});

it('switches over to a Patroni member and back', async () => {
  const [leader] = await standbyPair();
  const config = {
    namespace: '/empty',
    postgresql: { parameters: { unix_socket_directories: '.' } },
  };
  const patroni = await Node.create(lab, {
    scope: 'site-b',
    name: 'p1',
    etcdHosts: etcd.hosts,
    daemon: [PATRONI],
    config,
  });
  tellOnFailure([patroni]);
  // Patroni takes one port for all hosts, and 3.0 applies synchronous_mode to a standby cluster's switchover.
  const { address: host, postgresPort: port } = await remote.healthy();
  await send(leader, 'PATCH', '/config', {
    synchronous_mode: false,
    standby_cluster: { host, port },
  });
  await patroni.start();
  for (const [from, to] of [
    [leader, patroni],
    [patroni, leader],
  ] as const) {
    await streams(to, from);
    await guarantee('no recovery', () => poll(() => status(to, '/replica')).toBe(200));
    await send(leader, 'POST', '/switchover', { leader: from.name, candidate: to.name });
    await streams(from, to);
    await replicates(await remote.healthy(), from);
  }
  await patroni.stop();
  await send(leader, 'PATCH', '/config', { synchronous_mode: true });
});

it('bootstraps from a backup and an archive alone', async () => {
  const primary = await remote.healthy();
  await archive.backUp(primary);
  await primary.query('CREATE TABLE after_backup ()');
  await flushArchiver(primary);
  const standby_cluster = {
    restore_command: `cp ${archive.folder}/%f %p`,
    create_replica_methods: ['copy'],
  };
  const node = await Node.create(lab, {
    scope: 'site-c',
    name: 'c1',
    etcdHosts: etcd.hosts,
    dcs: { standby_cluster },
  });
  const command = `cp -aT ${join(lab.folder, 'backup')} ${node.dataDir}`;
  node.configure({ postgresql: { copy: { command, no_params: true, no_leader: true } } });
  tellOnFailure([node]);
  await node.start();
  await guarantee('no recovery', () => poll(() => status(node, '/standby-leader')).toBe(200));
  await guarantee('bad restore', () =>
    poll(() => node.query('SELECT FROM after_backup')).toEqual([]),
  );
  await node.stop();
});

it("gets a demoted site's last record through the archive, and takes over without a rewind", async () => {
  const [leader, replica] = await standbyPair();
  const old = await pair(remote);
  const marks = remote.nodes.map(logMark);
  await send(leader, 'PATCH', '/config', {
    standby_cluster: { host: null, port: null, restore_command: `cp ${archive.folder}/%f %p` },
  });
  await poll(() => leader.query('SELECT FROM pg_stat_wal_receiver')).toEqual([]);
  await old.primary.query('CREATE TABLE last_write ()');
  await send(old.primary, 'PATCH', '/config', { standby_cluster: { host: hosts([s1, s2]) } });
  await guarantee('two writers', () =>
    poll(() => status(old.primary, '/standby-leader')).toBe(200),
  );
  const end = /its WAL ends at (\S+)/.exec(saidBy(old.primary))?.[1];
  await guarantee('lost commit', () =>
    poll(() => leader.query('SELECT pg_last_wal_replay_lsn() AS end')).toEqual([{ end }]),
  );
  await send(leader, 'PATCH', '/config', { standby_cluster: null });
  await guarantee('no recovery', async () => {
    await poll(() => status(leader, '/primary')).toBe(200);
    await poll(() => status(replica, '/synchronous')).toBe(200);
  });
  await guarantee('lost commit', async () =>
    expect(await leader.query('SELECT FROM last_write')).toEqual([]),
  );
  await poll(() => callbacks(leader)).toMatch(/standby_leader\non_role_change primary\n$/);
  await streams(old.primary, leader);
  await replicates(leader, old.replica);
  for (const mark of marks) expect(mark.since()).not.toMatch(/rewinding|cloning/);
});

it('fences the promoted standby leader like any primary', async () => {
  const primary = (await status(s1, '/primary')) === 200 ? s1 : s2;
  await guarantee('no recovery', async () => expect(await status(primary, '/primary')).toBe(200));
  await primary.kill();
  await guarantee('two writers', () => poll(() => primary.postmaster()).toBeUndefined());
});
