/** What must not wait for the next HA cycle. With this `loop_wait`, that cycle comes after every deadline. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const SOON = { timeout: 15_000 };
const DEADLINE_MS = 60_000;
let lab: Lab;
let cluster: Cluster;
let standby: Node;

const replicaCheck = () =>
  standby.rest('/replica').then(
    ({ status }) => status,
    () => null,
  );

beforeAll(async () => {
  lab = Lab.open();
  const dcs = { ttl: 240, loop_wait: 120, retry_timeout: 10 };
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, dcs });
  const primary = await waitFor('a primary', DEADLINE_MS, async () => {
    const leader = await cluster.etcd.get('/service/demo/leader');
    return cluster.nodes.find(({ name }) => name === leader?.value);
  });
  standby = cluster.others(primary.name)[0] as Node;
  await waitFor('the standby to stream', DEADLINE_MS, async () => {
    const found = await standby.query(
      "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'",
    );
    return found.length === 1;
  });
}, 180_000);
afterAll(() => lab.close());

test("/status names a new member's slot", async () => {
  const status = async () =>
    JSON.parse((await cluster.etcd.get('/service/demo/status'))?.value ?? '{}');
  await expect.poll(status, SOON).toMatchObject({
    slots: { [standby.name]: expect.any(Number) },
    retain_slots: expect.arrayContaining([standby.name]),
  });
});

test('a restarted standby gets reads', async () => {
  const answer = await standby.rest('/restart', {
    method: 'POST',
    body: {},
    deadlineMs: DEADLINE_MS,
  });
  expect(answer.text).toBe('restarted successfully');
  await expect.poll(replicaCheck, SOON).toBe(200);
});

test('a standby whose daemon starts while etcd is down gets reads', async () => {
  await cluster.etcd.member(0).kill();
  await standby.kill();
  await standby.start();
  await expect.poll(replicaCheck, { timeout: DEADLINE_MS }).toBe(200);
});
