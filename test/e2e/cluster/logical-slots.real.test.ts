/** A subscriber of a logical slot that the daemon copies misses no row, or is reported. The tests share one cluster, in order. */

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { OLD } from '../../ctl/maintenance/upgrade/site.ts';
import { binDir } from '../../support/lab/binaries.ts';
import {
  CHECKOUT,
  Cluster,
  guarantee,
  Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { saidBy, tellOnFailure } from '../daemon/watching.ts';
import { commitInIsolation, slotFindings, startReceiver } from './consumers.ts';

const WAIT_MS = 90_000;
const TEST_MS = 300_000;
const POLL = { timeout: WAIT_MS, interval: 250 };
const LOGICAL = { type: 'logical', database: 'postgres', plugin: 'pgoutput' };

let lab: Lab;
let cluster: Cluster;
let subscriber: PostgresServer;
let writer: SteadyWriter;

beforeAll(async () => {
  lab = Lab.open();
  const copied = OLD >= 17 && { sync_replication_slots: 'off' };
  const twoPhase = { max_prepared_transactions: 2 };
  const postgresql = {
    use_pg_rewind: true,
    parameters: { wal_level: 'logical', ...twoPhase, ...copied },
  };
  const synchronous = { synchronous_mode: true, synchronous_mode_strict: true };
  const dcs = { ttl: 15, loop_wait: 1, retry_timeout: 5, ...synchronous, postgresql };
  cluster = await Cluster.start(lab, { dcs });
  const parameters = { wal_retrieve_retry_interval: 200, ...twoPhase };
  subscriber = await PostgresServer.start(lab, { name: 'subscriber', parameters });
  await cluster.healthy(WAIT_MS);
  writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 20 });
}, TEST_MS);

beforeEach(() => tellOnFailure(cluster.nodes));

afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

async function send(node: Node, method: string, path: string, body: object): Promise<void> {
  const answer = await node.rest(path, { method, body, deadlineMs: WAIT_MS });
  expect(answer.status, answer.text).toBe(200);
}

function switchOver(leader: Node, candidate: Node): Promise<void> {
  return send(leader, 'POST', '/switchover', { leader: leader.name, candidate: candidate.name });
}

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

/** Undefined: the node has no such slot. */
async function markOn(node: Node, slot: string): Promise<unknown> {
  const sql = `SELECT pg_read_file('pg_replslot/' || slot_name || '/tenure', 0, 16, true) AS mark
    FROM pg_replication_slots WHERE slot_name = $1`;
  return (await node.query(sql, [slot]))[0]?.mark;
}

/** Waits for the copies and for a synchronous standby. */
async function settled(slots = ['sub', 'cdc']): Promise<{ primary: Node; standby: Node }> {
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

const WITH_TWO_PHASE = needs(OLD >= 15, 'PostgreSQL 15 or later', { timeout: TEST_MS });

describe("a subscription's own slot", WITH_TWO_PHASE, () => {
  const ids = async () =>
    (await subscriber.query('SELECT id FROM orders ORDER BY 1')).map(({ id }) => id);

  async function planOn({ configFile }: Node): Promise<string> {
    const command = ['-c', configFile, 'switchover', '--dry-run'];
    return (await execa(join(CHECKOUT, 'bin', 'tenurectl'), command, { all: true })).all;
  }

  async function logicalSlotsOn(node: Node): Promise<unknown[]> {
    const sql = "SELECT slot_name FROM pg_replication_slots WHERE slot_name ~ '^(orders|pg_)'";
    return (await node.query(sql)).map(({ slot_name }) => slot_name);
  }

  beforeAll(async () => {
    for (const node of cluster.nodes) {
      await node.query('ALTER SYSTEM RESET hot_standby_feedback');
      await node.query('SELECT pg_reload_conf()');
    }
    const primary = await cluster.healthy(WAIT_MS);
    await send(primary, 'PATCH', '/config', { tenure: { keep_logical_slots: true } });
    await primary.query(`CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1);
      CREATE PUBLICATION orders FOR TABLE orders`);
    await subscriber.query('CREATE TABLE orders (id int PRIMARY KEY)');
  }, TEST_MS);

  it('survives the remedies of doctor during the initial copy, which the plan names', async () => {
    const primary = await cluster.healthy(WAIT_MS);
    // The copy waits for this row's transaction.
    const blocker = await subscriber.connect();
    await blocker.query('BEGIN; INSERT INTO orders VALUES (1)');
    try {
      await subscriber.query(`CREATE SUBSCRIPTION orders
        CONNECTION 'host=127.0.0.1 port=${cluster.haproxy.ports.primary} user=postgres dbname=postgres'
        PUBLICATION orders WITH (two_phase)`);
      await settled(['orders']);
      const slots = await logicalSlotsOn(primary);
      expect(slots).toHaveLength(2);
      expect.soft(await planOn(primary)).toMatch(/Warning: .*initial copy.*pg_\d+_sync_/);
      const steps = (await slotFindings(primary)).flatMap(({ remedy }) => remedy);
      for (const { command } of steps)
        if (command?.includes('_sync_')) await execa('sh', ['-c', command]);
      expect(await logicalSlotsOn(primary)).toEqual(slots);
    } finally {
      await blocker.end();
    }
    await expect.poll(ids, POLL).toEqual([1]);
  });

  it('gets a prepared transaction once across a switchover, which cancels a waiting creation', async () => {
    const first = await cluster.healthy(WAIT_MS);
    const enabled = "SELECT FROM pg_replication_slots WHERE slot_name = 'orders' AND two_phase";
    await expect.poll(() => first.query(enabled), POLL).toHaveLength(1);
    await first.query("BEGIN; INSERT INTO orders VALUES (2); PREPARE TRANSACTION 'second'");
    await expect
      .poll(() => subscriber.query('SELECT FROM pg_prepared_xacts'), POLL)
      .toHaveLength(1);
    // The creation waits for the prepared transaction.
    const creation = first
      .query("SELECT pg_create_logical_replication_slot('waiting', 'pgoutput')")
      .catch(() => 'cancelled');
    await expect.poll(() => markOn(first, 'waiting'), POLL).toBeNull();
    const [now] = await first.query('SELECT pg_current_wal_lsn() AS lsn');
    const advanced = `SELECT FROM pg_replication_slots
      WHERE slot_name = 'orders' AND confirmed_flush_lsn > '${now?.lsn}'`;
    for (const node of cluster.nodes)
      await expect.poll(() => node.query(advanced).catch(() => []), POLL).toHaveLength(1);
    const { primary, standby } = await settled(['orders']);
    expect.soft(await planOn(primary)).not.toContain('waiting');
    await switchOver(primary, standby);
    expect(await creation).toBe('cancelled');
    await standby.query("COMMIT PREPARED 'second'");
    await standby.query('INSERT INTO orders VALUES (3)');
    expect.soft(JSON.stringify(await slotFindings(standby))).not.toContain('waiting');
    await expect.poll(ids, { ...POLL, timeout: 30_000 }).toEqual([1, 2, 3]);
  });

  it('does not return with a former primary that was off when it was dropped', async () => {
    const { primary: former } = await settled(['orders']);
    await former.stop(WAIT_MS);
    const successor = await cluster.waitForPrimary({ not: former.name, deadlineMs: WAIT_MS });
    await subscriber.query('ALTER SUBSCRIPTION orders DISABLE');
    await waitFor('the drop', WAIT_MS, () =>
      successor.query("SELECT pg_drop_replication_slot('orders')"),
    );
    for (const node of cluster.others(former.name).filter((one) => one !== successor)) {
      await expect.poll(() => logicalSlotsOn(node), POLL).toEqual([]);
      node.configure({ tags: { nosync: true } });
      await node.rest('/reload', { method: 'POST', body: {} });
    }
    await former.start();
    await expect.poll(async () => (await settled([])).standby.name, POLL).toBe(former.name);
    await switchOver(successor, former);
    await cluster.healthy(WAIT_MS);
    for (const node of cluster.nodes) expect(await logicalSlotsOn(node)).toEqual([]);
  });
});
