/** From PostgreSQL 17 on, consumers and subscriptions continue after an upgrade. The tests share one cluster, in order. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { type Receiver, startReceiver } from '../../../e2e/cluster/consumers.ts';
import { tellOnFailure } from '../../../e2e/daemon/watching.ts';
import {
  type Cluster,
  guarantee,
  Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
} from '../../../support/lab/index.ts';
import { needs } from '../../../support/needs.ts';
import { DEADLINE_MS, tenurectl, until } from '../site.ts';
import { NEW, NEW_BIN_DIR, NEWEST, NEWEST_BIN_DIR, startUpgradable, succeeds } from './site.ts';

const POLL = { timeout: DEADLINE_MS, interval: 250 };
const UPGRADE = ['upgrade', '--to', String(NEWEST), '--bin-dir', NEWEST_BIN_DIR, '--force'];

describe(
  'an upgrade with logical replication',
  needs(NEW >= 17 && NEWEST > NEW, 'PostgreSQL 17 and 18', { timeout: 400_000 }),
  () => {
    let lab: Lab;
    let cluster: Cluster;
    let primary: Node;
    /** Publishes `incoming`, and subscribes to the writer's table. */
    let outside: PostgresServer;
    let writer: SteadyWriter;
    let receiver: Receiver;

    async function switchOver(): Promise<void> {
      const former = await cluster.healthy(DEADLINE_MS);
      await until('a switchover', () => succeeds(lab, former, 'switchover', '--force'));
      primary = await cluster.healthy(DEADLINE_MS);
    }

    async function haveEveryChange(): Promise<void> {
      await writer.acknowledges(10, DEADLINE_MS);
      const ids = writer.acknowledged.map(({ id }) => id);
      const missing = async (): Promise<unknown[]> => {
        const received = await receiver.ids();
        const sql = `SELECT unnest($1::bigint[]) EXCEPT SELECT id FROM ${writer.table}`;
        return [...ids.filter((id) => !received.has(id)), ...(await outside.query(sql, [ids]))];
      };
      await guarantee('lost commit', () => expect.poll(missing, POLL).toEqual([]));
    }

    beforeAll(async () => {
      lab = Lab.open();
      const parameters = { wal_level: 'logical', wal_retrieve_retry_interval: 500 };
      // A consumer that stands still stays connected.
      const postgresql = { parameters: { ...parameters, wal_sender_timeout: '10min' } };
      const dcs = { postgresql };
      const config = { postgresql: { bin_dir: NEW_BIN_DIR } };
      cluster = await startUpgradable(lab, { nodes: 2, pgbouncer: false, dcs, config });
      outside = await PostgresServer.start(lab, { name: 'outside', parameters });
      // On a later timeline, whose start must not cost the slots their WAL.
      await switchOver();
      const port = cluster.haproxy.ports.primary;
      // Under this name, the plugin is not in the default of output_plugin_libraries, like wal2json.
      await primary.query(`SELECT pg_create_logical_replication_slot('feed',
        CASE WHEN current_setting('output_plugin_libraries', true) IS NULL THEN 'test_decoding.so' ELSE 'test_decoding' END)`);
      await primary.query("SELECT pg_create_logical_replication_slot('idle', 'pgoutput')");
      receiver = await startReceiver(lab, NEW_BIN_DIR, port, 'feed');
      writer = await SteadyWriter.start({ port, everyMs: 50 });
      await primary.query(
        `CREATE TABLE incoming (id int); CREATE PUBLICATION outgoing FOR TABLE ${writer.table}`,
      );
      await outside.query(`CREATE TABLE ${writer.table} (id bigint PRIMARY KEY, at timestamptz);
        CREATE TABLE incoming AS SELECT 1 AS id; CREATE PUBLICATION incoming FOR TABLE incoming`);
      const subscribe = (name: string, to: number): string =>
        `CREATE SUBSCRIPTION ${name} CONNECTION 'host=127.0.0.1 port=${to} user=postgres dbname=postgres' PUBLICATION ${name}`;
      await primary.query(subscribe('incoming', outside.port));
      await primary.query(
        "SELECT pg_create_logical_replication_slot('outgoing', 'pgoutput', failover => true)",
      );
      await outside.query(`${subscribe('outgoing', port)} WITH (create_slot = false)`);
      // The daemon disconnects the consumer to make its slot a failover slot, and pg_recvlogical returns after 5 s.
      const converted =
        "SELECT failover, active FROM pg_replication_slots WHERE slot_name = 'feed'";
      await until('the consumer of the failover slot', async () => {
        const [slot] = await primary.query(converted);
        return slot?.failover && slot.active;
      });
    }, 400_000);
    beforeEach(() => tellOnFailure(cluster.nodes));
    afterAll(async () => {
      await writer?.stop();
      await lab.close();
    });

    it('refuses a slot that has changes left and no consumer, before it stops anything', async () => {
      await haveEveryChange();
      const { output } = await tenurectl(lab, primary, ...UPGRADE);
      expect(output.match(/\w+(?= has changes left)/g), output).toEqual(['idle']);
      expect(output).not.toContain('Requesting');
      await primary.query("SELECT pg_drop_replication_slot('idle')");
    });

    /** A standby's restart for a copy is an obstacle for a moment. */
    const upgrade = () =>
      until('the checks to pass', async (seen) => {
        const outcome = await tenurectl(lab, primary, ...UPGRADE);
        seen(outcome.output);
        return outcome.output.includes('Requesting') && outcome;
      });

    it('is undone if a connected consumer confirms nothing, which then misses nothing', async () => {
      receiver.signal('SIGSTOP');
      const { code, output } = await upgrade().finally(() => receiver.signal('SIGCONT'));
      expect([code, output]).toEqual([1, expect.stringContaining('slot feed had not confirmed')]);
      await haveEveryChange();
    });

    it('carries the slots and the subscription over, under writes', async () => {
      const { code, output } = await upgrade();
      expect(code, output).toBe(0);
      expect(output).toMatch(/slot feed is carried over.*subscription incoming continues/s);
      expect(output).not.toContain('cannot');
      const plugins = /edit-config -p '(output_plugin_libraries=.*)'/.exec(output)?.[1];
      if (plugins !== undefined)
        await succeeds(lab, primary, 'edit-config', '--force', '-p', plugins);
      await haveEveryChange();
      await outside.query('INSERT INTO incoming VALUES (2)');
      await expect
        .poll(() => primary.query('TABLE incoming ORDER BY 1'), POLL)
        .toEqual([{ id: 1 }, { id: 2 }]);
    });

    it('protects the slots again', async () => {
      await switchOver();
      await haveEveryChange();
    });
  },
);
