/** A subscriber of a logical slot that the daemon copies misses no row, or is reported. The tests share one cluster, in order. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { binDir } from '../../support/lab/binaries.ts';
import {
  type Cluster,
  guarantee,
  Lab,
  type Node,
  type PostgresServer,
  type SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { saidBy, tellOnFailure } from '../daemon/watching.ts';
import { commitInIsolation, slotFindings, startReceiver } from './consumers.ts';
import {
  copiesAreSafe,
  markOn,
  POLL,
  send,
  startPublisher,
  switchOver,
  TEST_MS,
  WAIT_MS,
} from './publisher.ts';

const LOGICAL = { type: 'logical', database: 'postgres', plugin: 'pgoutput' };

let lab: Lab;
let cluster: Cluster;
let subscriber: PostgresServer;
let writer: SteadyWriter;

beforeAll(async () => {
  lab = Lab.open();
  ({ cluster, subscriber, writer } = await startPublisher(lab));
}, TEST_MS);

beforeEach(() => tellOnFailure(cluster.nodes));

afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

/** The states that the node reports while `work` runs. A wrong one may last only a few milliseconds. */
async function statesDuring(node: Node, work: () => Promise<unknown>): Promise<string[]> {
  const states = new Set<string>();
  let done = false;
  const working = work().finally(() => {
    done = true;
  });
  const asking = async () => {
    while (!done) states.add(JSON.parse((await node.rest('/health')).text).state);
  };
  await Promise.all([working, asking()]);
  return [...states];
}

const settled = () => copiesAreSafe(cluster, ['sub', 'cdc']);

async function subscriberCatchesUp(): Promise<void> {
  await writer.acknowledges(20, WAIT_MS);
  const ids = writer.acknowledged.map(({ id }) => id);
  const missing = `SELECT unnest($1::bigint[]) AS id EXCEPT SELECT id FROM ${writer.table}`;
  await guarantee('lost commit', () =>
    expect.poll(() => subscriber.query(missing, [ids]), POLL).toEqual([]),
  );
}

it(
  'creates the slot without blocking the HA loop, and restarts each standby once',
  async () => {
    const primary = await cluster.healthy(WAIT_MS);
    await primary.query(`CREATE PUBLICATION pub FOR TABLE ${writer.table}`);
    const blocker = await primary.connect();
    await blocker.query('BEGIN; SELECT txid_current()');
    await send(primary, 'PATCH', '/config', {
      slots: { sub: LOGICAL, cdc: { ...LOGICAL, plugin: 'test_decoding' }, bare: null },
    });
    await expect.poll(() => markOn(primary, 'sub'), POLL).toBeNull();
    expect(await markOn(primary, 'bare')).toBeNull();
    await send(primary, 'PATCH', '/config', { slots: { bare: null } });
    await expect.poll(() => markOn(primary, 'bare'), POLL).toBeUndefined();
    const states = await statesDuring(primary, async () => {
      await blocker.end();
      await expect.poll(() => markOn(primary, 'sub'), POLL).toBe('original');
    });
    expect(states).not.toContain('crashed');
    await settled();
    for (const node of cluster.others(primary.name))
      expect(saidBy(node).match(/restarting the standby to copy/g)).toHaveLength(1);

    await subscriber.query(`CREATE TABLE ${writer.table} (id bigint PRIMARY KEY, at timestamptz)`);
    await subscriber.query(`CREATE SUBSCRIPTION sub
    CONNECTION 'host=127.0.0.1 port=${cluster.haproxy.ports.primary} user=postgres dbname=postgres'
    PUBLICATION pub WITH (create_slot = false)`);
    const state = 'SELECT srsubstate FROM pg_subscription_rel';
    await expect.poll(() => subscriber.query(state), POLL).toEqual([{ srsubstate: 'r' }]);
    await subscriberCatchesUp();
  },
  TEST_MS,
);

it.each(['ENABLE', 'DISABLE'])(
  'misses no row in a switchover after ALTER SUBSCRIPTION %s',
  async (state) => {
    await subscriber.query(`ALTER SUBSCRIPTION sub ${state}`);
    await writer.acknowledges(20, WAIT_MS);
    const { primary, standby } = await settled();
    await switchOver(primary, standby);
    await subscriber.query('ALTER SUBSCRIPTION sub ENABLE');
    await subscriberCatchesUp();
    expect(saidBy(standby)).not.toContain('the consumer of logical slot');
  },
  TEST_MS,
);

it(
  'reports the consumer that was ahead in a failover, and the rewound primary gets a copy',
  async () => {
    const { primary } = await settled();
    const receiver = await startReceiver(lab, binDir(), cluster.haproxy.ports.primary, 'cdc');
    await subscriber.query('ALTER SUBSCRIPTION sub DISABLE');
    const active =
      "SELECT slot_name FROM pg_replication_slots WHERE active AND slot_type = 'logical'";
    await expect.poll(() => primary.query(active), POLL).toEqual([{ slot_name: 'cdc' }]);
    await writer.acknowledges(5, WAIT_MS);
    await commitInIsolation(primary, writer.table);
    const lost = `SELECT 1 FROM ${writer.table} WHERE id = -1`;
    await expect.poll(() => receiver.ids(), POLL).toContain(-1);
    await primary.killEverything();
    await subscriber.query('ALTER SUBSCRIPTION sub ENABLE');
    await subscriberCatchesUp();
    const successor = await cluster.waitForPrimary();
    await expect
      .poll(() => saidBy(successor), POLL)
      .toMatch(/ERROR: the consumer of logical slot cdc may/);
    await expect.poll(() => saidBy(successor), POLL).toContain('slot sub resumed before the fork');
    // The slot may now be ahead of the WAL, where no copy can follow it.
    for (const _ of [1, 2]) await successor.query('SELECT txid_current(), pg_switch_wal()');
    await primary.start();
    await guarantee('lost commit', async () =>
      expect(await (await settled()).primary.query(lost)).toEqual([]),
    );
    expect(saidBy(primary)).toContain('rewinding to');
  },
  TEST_MS,
);

it(
  'keeps that error through a switchover and a restart of the daemon, until it is cleared',
  async () => {
    const { primary, standby } = await settled();
    await switchOver(primary, standby);
    await standby.kill();
    await standby.start();
    // Until it can check the new primary, doctor shows the error of the former one.
    const finding = await waitFor('the error', WAIT_MS, async () =>
      (await slotFindings(standby)).find(
        ({ severity, member }) => severity === 'error' && member === standby.name,
      ),
    );
    expect(finding).toMatchObject({
      id: 'slots.consumer-ahead',
      severity: 'error',
      problem: expect.stringContaining('slot cdc'),
    });
    await execa('sh', ['-c', finding.remedy.at(-1)?.command ?? 'false']);
    await expect.poll(() => slotFindings(standby), POLL).toEqual([]);
  },
  TEST_MS,
);

it(
  'drops unverified and removed slots, and recreates none that the new primary lacks',
  async () => {
    const { primary, standby } = await settled();
    // Without feedback, a copy that is marked as new stays unverified.
    await standby.query('ALTER SYSTEM SET hot_standby_feedback = off');
    await standby.query('SELECT pg_reload_conf()');
    await expect.poll(() => saidBy(standby), POLL).toMatch(/WARNING: .*check hot_standby_feedback/);
    await writeFile(join(standby.dataDir, 'pg_replslot/sub/tenure'), 'unverified');
    // No standby is to copy the slot `manual`.
    await send(primary, 'PATCH', '/config', { tenure: { keep_logical_slots: false } });
    await primary.query("SELECT pg_create_logical_replication_slot('manual', 'pgoutput')");
    const states = await statesDuring(standby, async () => {
      await send(primary, 'PATCH', '/config', { pause: true, slots: { late: LOGICAL } });
      await expect.poll(() => markOn(primary, 'late'), POLL).toBe('original');
    });
    expect(states).not.toContain('crashed');
    const body = { leader: primary.name, candidate: standby.name };
    const refusal = await primary.rest('/switchover', {
      method: 'POST',
      body,
      deadlineMs: WAIT_MS,
    });
    expect(refusal.text).toMatch(/no usable copy of logical slot .*late/);
    await send(primary, 'POST', '/failover', { candidate: standby.name });
    await expect.poll(() => saidBy(standby), POLL).toMatch(/ERROR: logical slot late is missing/);
    expect(await markOn(standby, 'late')).toBeUndefined();
    const [server] = await standby.query('SHOW server_version_num');
    const dropped = Number(server?.server_version_num) < 160_000;
    expect(saidBy(standby).includes('ERROR: dropping logical slot sub before')).toBe(dropped);
    await expect.poll(() => markOn(standby, 'sub'), POLL).toBe(dropped ? undefined : 'original');

    await send(standby, 'PATCH', '/config', { pause: null });
    await cluster.healthy(WAIT_MS);
    await send(standby, 'PATCH', '/config', { slots: { manual: LOGICAL } });
    await expect.poll(() => saidBy(standby), POLL).toMatch(/ERROR: logical slot manual exists on/);

    await subscriber.query('ALTER SUBSCRIPTION sub DISABLE');
    await send(standby, 'PATCH', '/config', { slots: null });
    for (const node of cluster.nodes)
      await expect.poll(() => markOn(node, 'sub'), POLL).toBeUndefined();
    await guarantee('lost commit', async () => expect(await markOn(primary, 'manual')).toBeNull());
  },
  TEST_MS,
);
