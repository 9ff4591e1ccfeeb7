/** A cluster whose daemons copy logical slots to the standbys, and a server that subscribes to it. */

import { expect } from 'vitest';
import { OLD } from '../../ctl/maintenance/upgrade/site.ts';
import {
  Cluster,
  guarantee,
  type Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';

export const WAIT_MS = 90_000;
export const TEST_MS = 300_000;
export const POLL = { timeout: WAIT_MS, interval: 250 };

export async function startPublisher(lab: Lab) {
  const copied = OLD >= 17 && { sync_replication_slots: 'off' };
  const twoPhase = { max_prepared_transactions: 2 };
  const postgresql = {
    use_pg_rewind: true,
    parameters: { wal_level: 'logical', ...twoPhase, ...copied },
  };
  const synchronous = { synchronous_mode: true, synchronous_mode_strict: true };
  const dcs = { ttl: 15, loop_wait: 1, retry_timeout: 5, ...synchronous, postgresql };
  const cluster = await Cluster.start(lab, { dcs });
  const parameters = { wal_retrieve_retry_interval: 200, ...twoPhase };
  const subscriber = await PostgresServer.start(lab, { name: 'subscriber', parameters });
  await cluster.healthy(WAIT_MS);
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 20 });
  return { cluster, subscriber, writer };
}

export async function send(node: Node, method: string, path: string, body: object): Promise<void> {
  const answer = await node.rest(path, { method, body, deadlineMs: WAIT_MS });
  expect(answer.status, answer.text).toBe(200);
}

export function switchOver(leader: Node, candidate: Node): Promise<void> {
  return send(leader, 'POST', '/switchover', { leader: leader.name, candidate: candidate.name });
}

/** Undefined: the node has no such slot. */
export async function markOn(node: Node, slot: string): Promise<unknown> {
  const sql = `SELECT pg_read_file('pg_replslot/' || slot_name || '/tenure', 0, 16, true) AS mark
    FROM pg_replication_slots WHERE slot_name = $1`;
  return (await node.query(sql, [slot]))[0]?.mark;
}

/** Waits for the copies and for a synchronous standby. */
export async function copiesAreSafe(
  cluster: Cluster,
  slots: readonly string[],
): Promise<{ primary: Node; standby: Node }> {
  const primary = await cluster.healthy(WAIT_MS);
  for (const node of cluster.others(primary.name))
    for (const slot of slots)
      await guarantee('no recovery', () =>
        expect.poll(() => markOn(node, slot), POLL).toBe('safe'),
      );
  await cluster.healthy(WAIT_MS);
  const { name } = await waitFor('a synchronous standby', WAIT_MS, async () =>
    (await cluster.members())?.find(({ role }) => role === 'sync_standby'),
  );
  return { primary, standby: cluster.node(name) };
}
