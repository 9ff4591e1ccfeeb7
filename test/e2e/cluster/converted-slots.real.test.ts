/** Consumers create slots with PostgreSQL's defaults, in a cluster with no setting for them. The tests share it, in order. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { NEW, NEW_BIN_DIR } from '../../ctl/maintenance/upgrade/site.ts';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
} from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { tellOnFailure } from '../daemon/watching.ts';
import { commitInIsolation, type Receiver, startReceiver } from './consumers.ts';
import { POLL, TEST_MS, WAIT_MS } from './publisher.ts';

const WITH_FAILOVER_SLOTS = needs(NEW >= 17, 'PostgreSQL 17 in TENURE_LAB_NEWER_BIN_DIR', {
  timeout: TEST_MS,
});

describe("consumers' own slots", WITH_FAILOVER_SLOTS, () => {
  let lab: Lab;
  let cluster: Cluster;
  let subscriber: PostgresServer;
  let receiver: Receiver;
  let writer: SteadyWriter;
  let firstRow: number;
  let former: Node;

  async function failoverSlotsOn(node: Node): Promise<unknown[]> {
    const sql =
      'SELECT slot_name FROM pg_replication_slots WHERE failover AND NOT temporary ORDER BY 1';
    return (await node.query(sql)).map(({ slot_name }) => slot_name);
  }

  async function consumersCatchUp(): Promise<void> {
    await writer.acknowledges(10, WAIT_MS);
    const ids = writer.acknowledged.slice(firstRow).map(({ id }) => id);
    const missing = `SELECT unnest($1::bigint[]) AS id EXCEPT SELECT id FROM ${writer.table}`;
    const notReceived = () => receiver.ids().then((got) => ids.filter((id) => !got.has(id)));
    await guarantee('lost commit', async () => {
      await expect.poll(() => subscriber.query(missing, [ids]), POLL).toEqual([]);
      await expect.poll(notReceived, POLL).toEqual([]);
    });
  }

  beforeAll(async () => {
    lab = Lab.open();
    const postgresql = { parameters: { wal_level: 'logical' } };
    const dcs = { ttl: 15, loop_wait: 5, retry_timeout: 5, synchronous_mode: 'quorum', postgresql };
    cluster = await Cluster.start(lab, { dcs, config: { postgresql: { bin_dir: NEW_BIN_DIR } } });
    subscriber = await PostgresServer.start(lab, { name: 'subscriber' });
    await cluster.healthy(WAIT_MS);
    writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 50 });
  }, TEST_MS);

  beforeEach(() => tellOnFailure(cluster.nodes));

  afterAll(async () => {
    await writer?.stop();
    await lab.close();
  });

  it('become failover slots, without a restart of a standby', async () => {
    const primary = await cluster.healthy(WAIT_MS);
    const port = cluster.haproxy.ports.primary;
    const postmasters = cluster.nodes.map((node) => node.postmaster());
    await primary.query(`CREATE PUBLICATION pub FOR TABLE ${writer.table}`);
    await subscriber.query(`CREATE TABLE ${writer.table} (id bigint PRIMARY KEY, at timestamptz)`);
    await subscriber.query(`CREATE SUBSCRIPTION sub
      CONNECTION 'host=127.0.0.1 port=${port} user=postgres dbname=postgres' PUBLICATION pub`);
    receiver = await startReceiver(lab, NEW_BIN_DIR, port, 'cdc', '--create-slot');
    await expect.poll(() => failoverSlotsOn(primary), POLL).toEqual(['cdc', 'sub']);
    firstRow = writer.acknowledged.length + 1;
    for (const node of cluster.others(primary.name))
      await expect.poll(() => failoverSlotsOn(node), POLL).toEqual(['cdc', 'sub']);
    await consumersCatchUp();
    expect(cluster.nodes.map((node) => node.postmaster())).toEqual(postmasters);
  });

  it('deliver no row that a failover takes away, and every other row', async () => {
    former = await cluster.healthy(WAIT_MS);
    await commitInIsolation(former, writer.table);
    const waiting = "SELECT FROM pg_stat_activity WHERE wait_event = 'WaitForStandbyConfirmation'";
    await expect.poll(() => former.query(waiting), POLL).toHaveLength(2);
    await former.killEverything();
    await cluster.waitForPrimary({ not: former.name, deadlineMs: WAIT_MS });
    await consumersCatchUp();
    expect(await subscriber.query(`SELECT id FROM ${writer.table} WHERE id < 0`)).toEqual([]);
    expect(await receiver.ids()).not.toContain(-1);
  });

  it('vanish from every member after a drop, also from one that was off', async () => {
    await subscriber.query('DROP SUBSCRIPTION sub');
    await former.start();
    await cluster.healthy(WAIT_MS);
    const dropped = "SELECT FROM pg_replication_slots WHERE slot_name = 'sub'";
    for (const node of cluster.nodes)
      await expect.poll(() => node.query(dropped), POLL).toEqual([]);
  });
});
