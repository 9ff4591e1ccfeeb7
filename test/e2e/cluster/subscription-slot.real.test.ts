/** The standbys copy the slot that a subscription has created itself. The tests share one cluster, in order. */

import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { OLD } from '../../ctl/maintenance/upgrade/site.ts';
import {
  CHECKOUT,
  type Cluster,
  Lab,
  type Node,
  type PostgresServer,
  type SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { tellOnFailure } from '../daemon/watching.ts';
import { slotFindings } from './consumers.ts';
import {
  copiesAreSafe,
  markOn,
  POLL,
  startPublisher,
  switchOver,
  TEST_MS,
  WAIT_MS,
} from './publisher.ts';

const WITH_TWO_PHASE = needs(OLD >= 15, 'PostgreSQL 15 or later', { timeout: TEST_MS });

describe("a subscription's own slot", WITH_TWO_PHASE, () => {
  let lab: Lab;
  let cluster: Cluster;
  let subscriber: PostgresServer;
  let writer: SteadyWriter;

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
    lab = Lab.open();
    ({ cluster, subscriber, writer } = await startPublisher(lab));
    const primary = await cluster.healthy(WAIT_MS);
    await primary.query(`CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1);
      CREATE PUBLICATION orders FOR TABLE orders`);
    await subscriber.query('CREATE TABLE orders (id int PRIMARY KEY)');
  }, TEST_MS);

  beforeEach(() => tellOnFailure(cluster.nodes));

  afterAll(async () => {
    await writer?.stop();
    await lab.close();
  });

  it('survives the remedies of doctor during the initial copy, which the plan names', async () => {
    const primary = await cluster.healthy(WAIT_MS);
    // The copy waits for this row's transaction.
    const blocker = await subscriber.connect();
    await blocker.query('BEGIN; INSERT INTO orders VALUES (1)');
    try {
      await subscriber.query(`CREATE SUBSCRIPTION orders
        CONNECTION 'host=127.0.0.1 port=${cluster.haproxy.ports.primary} user=postgres dbname=postgres'
        PUBLICATION orders WITH (two_phase)`);
      await copiesAreSafe(cluster, ['orders']);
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
    const { primary, standby } = await copiesAreSafe(cluster, ['orders']);
    expect.soft(await planOn(primary)).not.toContain('waiting');
    await switchOver(primary, standby);
    expect(await creation).toBe('cancelled');
    await standby.query("COMMIT PREPARED 'second'");
    await standby.query('INSERT INTO orders VALUES (3)');
    expect.soft(JSON.stringify(await slotFindings(standby))).not.toContain('waiting');
    await expect.poll(ids, { ...POLL, timeout: 30_000 }).toEqual([1, 2, 3]);
  });

  it('does not return with a former primary that was off when it was dropped', async () => {
    const { primary: former } = await copiesAreSafe(cluster, ['orders']);
    await former.stop(WAIT_MS);
    const successor = await cluster.waitForPrimary({ not: former.name, deadlineMs: WAIT_MS });
    // A slot that is gone before the new primary has listed it counts as lost, and its copies stay.
    const status = async () => (await cluster.etcd.get(`/service/${cluster.scope}/status`))?.value;
    await expect
      .poll(async () => JSON.parse((await status()) ?? '{}').logical, POLL)
      .toMatchObject({ primary: successor.name, consumer_slots: ['orders'] });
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
    await expect
      .poll(async () => (await copiesAreSafe(cluster, [])).standby.name, POLL)
      .toBe(former.name);
    await switchOver(successor, former);
    await cluster.healthy(WAIT_MS);
    for (const node of cluster.nodes) expect(await logicalSlotsOn(node)).toEqual([]);
  });
});
