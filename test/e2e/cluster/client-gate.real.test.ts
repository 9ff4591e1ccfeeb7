/** Field D39: what no standby has confirmed is shown to nobody after a restart in place. */
import { readFileSync } from 'node:fs';
import type pg from 'pg';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, connect, Lab, type Node, waitFor } from '../../support/lab/index.ts';
import { LONG_TTL, leaseOf } from './guarded.ts';

const DEADLINE_MS = 60_000;
/** Of the lab's clusters, s. */
const TTL = 5;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const dcs = { synchronous_mode: true, synchronous_mode_strict: true };
  cluster = await Cluster.start(lab, { scope: 'door', nodes: 2, haproxy: false, dcs });
}, 90_000);
afterAll(() => lab.close());

const app = (node: Node): Promise<pg.Client> =>
  connect({ port: node.postgresPort, user: 'app', password: '' });

/** What an ordinary client hears: undefined when it gets in. */
async function refusal(node: Node): Promise<string | undefined> {
  try {
    await (await app(node)).end();
    return undefined;
  } catch (error) {
    return String((error as { code?: unknown }).code);
  }
}

async function rows(node: Node): Promise<number> {
  const [row] = await node.query<{ count: number }>('SELECT count(*)::int FROM seen');
  return row?.count ?? -1;
}

const told = (node: Node): number =>
  readFileSync(node.log, 'utf8').split('rejecting client connections: commits').length - 1;

/** PostgreSQL runs behind the door, and the daemon has said so `times` times. */
async function behindDoor(node: Node, times: number): Promise<void> {
  await waitFor('PostgreSQL behind the door', DEADLINE_MS, async (seen) => {
    seen(`${told(node)} times`);
    return told(node) >= times;
  });
  expect(await refusal(node)).toBe('28000');
  for (const path of ['/primary', '/leader', '/read-write', '/read-only'])
    expect((await node.rest(path)).status, path).toBe(503);
}

it('D39: a crash with a commit that waits, and no standby: clients wait until one is back', async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  const [standby] = cluster.others(primary.name) as [Node];
  await waitFor('the standby to be asked', DEADLINE_MS, async () => {
    const [row] = await primary.query<{ names: string }>(
      "SELECT current_setting('synchronous_standby_names') AS names",
    );
    return row?.names === `"${standby.name}"`;
  });
  await waitFor('/sync to name it', DEADLINE_MS, async () =>
    (await cluster.etcd.get('/service/door/sync'))?.value.includes(`"${standby.name}"`),
  );
  await primary.query('CREATE ROLE app LOGIN');
  await primary.query('CREATE TABLE seen (id int)');
  await primary.query('GRANT ALL ON seen TO app');
  await standby.killEverything();
  await waitFor('its member key to be gone', DEADLINE_MS, async () => {
    const members = await cluster.members();
    return members?.length === 1;
  });
  const client = await app(primary);
  client.query('INSERT INTO seen VALUES (1)').catch(() => undefined);
  await waitFor('the commit to wait', DEADLINE_MS, async () => {
    const waiting = await primary.query(
      "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'app'",
    );
    return waiting.length === 1;
  });
  expect(await rows(primary)).toBe(0);

  primary.killPostmaster();
  await behindDoor(primary, 1);
  // It is there, and would be read by everybody.
  expect(await rows(primary)).toBe(1);

  await leaseOf(cluster, primary, LONG_TTL);
  await primary.kill();
  const before = told(primary);
  await primary.start();
  await behindDoor(primary, before + 1);
  await leaseOf(cluster, primary, TTL);

  await standby.start();
  await cluster.healthy(DEADLINE_MS);
  expect(await refusal(primary)).toBeUndefined();
  expect(await rows(primary)).toBe(1);
  await waitFor('the standby to show it', DEADLINE_MS, async () => (await rows(standby)) === 1);
}, 180_000);

it('D39: a restart that an operator asks for ends with the door open', async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  const before = primary.postmaster()?.pid;
  const { status, text } = await primary.rest('/restart', {
    method: 'POST',
    body: {},
    deadlineMs: DEADLINE_MS,
  });
  expect(status, text).toBe(200);
  expect(primary.postmaster()?.pid).not.toBe(before);
  await waitFor(
    'clients to get in',
    DEADLINE_MS,
    async () => (await refusal(primary)) === undefined,
  );
  expect((await cluster.healthy(DEADLINE_MS)).name).toBe(primary.name);
}, 120_000);

it('D39: without strict mode nobody is locked out: the door opens when /sync has been emptied', async () => {
  const primary = await cluster.healthy(DEADLINE_MS);
  const [standby] = cluster.others(primary.name) as [Node];
  const before = told(primary);
  await standby.killEverything();
  await waitFor('its member key to be gone', DEADLINE_MS, async () => {
    const members = await cluster.members();
    return members?.length === 1;
  });
  primary.killPostmaster();
  await behindDoor(primary, before + 1);
  const body = { synchronous_mode_strict: null };
  expect((await primary.rest('/config', { method: 'PATCH', body })).status).toBe(200);
  await waitFor(
    'clients to get in',
    DEADLINE_MS,
    async () => (await refusal(primary)) === undefined,
  );
  const sync = await cluster.etcd.get('/service/door/sync');
  expect(JSON.parse(sync?.value ?? '{}')).toMatchObject({ sync_standby: null });
  await cluster.waitForPrimary();
}, 120_000);
