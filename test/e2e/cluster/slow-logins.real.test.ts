/** A cluster on whose servers every login is slow, as with LDAP or a slow reverse lookup (rule S11). */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 150_000;
const SLOW = { pre_auth_delay: 3 };
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.create(lab, {
    scope: 'slow-logins',
    nodes: 2,
    haproxy: false,
    // A daemon must restart within the lease, also on a loaded machine.
    dcs: { ttl: 30, synchronous_mode: true, postgresql: { parameters: SLOW } },
  });
  await cluster.startDaemons();
  await cluster.healthy(DEADLINE_MS);
});
afterAll(() => lab.close());

async function roles(): Promise<{ primary: Node; standby: Node }> {
  const primary = await cluster.healthy(DEADLINE_MS);
  const { name } = await waitFor('a synchronous standby', DEADLINE_MS, async () =>
    (await cluster.members())?.find(({ role }) => role === 'sync_standby'),
  );
  return { primary, standby: cluster.node(name) };
}

async function connect(node: Node): ReturnType<Node['connect']> {
  const client = await node.connect({ connectMs: DEADLINE_MS, statementMs: DEADLINE_MS });
  onTestFinished(() => client.end());
  return client;
}

it('keeps its primary through a restart of the daemon', async () => {
  const { primary } = await roles();
  const client = await connect(primary);
  await client.query('CREATE TABLE t AS SELECT 1 AS x');
  await primary.kill();
  await primary.start();
  expect((await roles()).primary.name).toBe(primary.name);
  await client.query('INSERT INTO t VALUES (2)');
});

it('restarts its primary in place', async () => {
  const { primary } = await roles();
  const answer = await primary.rest('/restart', {
    method: 'POST',
    body: {},
    deadlineMs: DEADLINE_MS,
  });
  expect(answer).toMatchObject({ status: 200 });
  expect((await roles()).primary.name).toBe(primary.name);
});

it('switches over', async () => {
  const { primary, standby } = await roles();
  const body = { leader: primary.name, candidate: standby.name };
  const answer = await primary.rest('/switchover', {
    method: 'POST',
    body,
    deadlineMs: DEADLINE_MS,
  });
  expect(answer).toMatchObject({ status: 200 });
  expect((await roles()).primary.name).toBe(standby.name);
});

it('fails over and rewinds the old primary', async () => {
  const { primary, standby } = await roles();
  const client = await connect(primary);
  const { rows } = await client.query(
    "SELECT pid FROM pg_stat_replication WHERE state = 'streaming'",
  );
  process.kill(rows[0].pid, 'SIGSTOP');
  await guarantee('lost commit', () =>
    client.query('SET synchronous_commit = local; INSERT INTO t VALUES (3)'),
  );
  await primary.killPostgres();
  await cluster.waitForPrimary({ not: primary.name, deadlineMs: DEADLINE_MS });
  expect((await roles()).primary.name).toBe(standby.name);
  expect(readFileSync(primary.log, 'utf8')).toContain(`rewound to ${standby.name}`);
  await guarantee('lost commit', async () => {
    const kept = await (await connect(primary)).query('SELECT x FROM t ORDER BY x');
    expect(kept.rows).toEqual([{ x: 1 }, { x: 2 }]);
  });
  for (const { log } of cluster.nodes) expect(readFileSync(log, 'utf8')).not.toContain('lead.hung');
});
