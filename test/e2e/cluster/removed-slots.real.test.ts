/** A slot that is removed from `slots` is dropped on every node, and no other slot is. */
import { expect, it, onTestFinished } from 'vitest';
import { Cluster, Lab, type Node } from '../../support/lab/index.ts';
import { pair, tellOnFailure } from '../daemon/watching.ts';

const physical = { type: 'physical' };

async function hasSlots(node: Node, names: readonly string[]): Promise<void> {
  const sql = "SELECT slot_name FROM pg_replication_slots WHERE slot_name !~ '^n[12]$' ORDER BY 1";
  const found = async (): Promise<unknown[]> => (await node.query(sql)).map((row) => row.slot_name);
  await expect.poll(found, { timeout: 30_000, interval: 200 }).toEqual(names);
}

it('drops removed slots, also on a node that was down or restarted meanwhile', async () => {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  const dcs = { ttl: 20, retry_timeout: 5, slots: { a: physical, b: physical } };
  const cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, dcs });
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  const patch = async (body: object): Promise<void> => {
    const answer = await primary.rest('/config', { method: 'PATCH', body, deadlineMs: 20_000 });
    expect(answer.status).toBe(200);
  };
  const create = 'SELECT pg_create_physical_replication_slot($1, true)';
  for (const node of cluster.nodes) {
    await node.query(create, ['manual']);
    await hasSlots(node, ['a', 'b', 'manual']);
  }

  await replica.stop();
  await patch({ slots: { a: null } });
  await hasSlots(primary, ['b', 'manual']);
  await primary.query(create, ['a']);
  await replica.start();
  await hasSlots(replica, ['b', 'manual']);

  // In pause nothing is dropped, and the cached /config forgets the slot.
  await patch({ pause: true, slots: { b: null, c: physical } });
  await hasSlots(replica, ['b', 'c', 'manual']);
  await replica.stop();
  await replica.start();
  await patch({ pause: null, slots: null });
  await hasSlots(replica, ['manual']);
  await hasSlots(primary, ['a', 'manual']);
}, 180_000);
