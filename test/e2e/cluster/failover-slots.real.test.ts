/** Consumers of PostgreSQL's failover slots get every acknowledged row and no other. The tests share one cluster, in order. */
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { NEW, NEW_BIN_DIR } from '../../ctl/maintenance/upgrade/site.ts';
import { typeRemedies } from '../../health/doctor-on.ts';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  PostgresServer,
  SteadyWriter,
} from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { saidBy, tellOnFailure } from '../daemon/watching.ts';
import { commitInIsolation, type Receiver, slotFindings, startReceiver } from './consumers.ts';

const WAIT_MS = 90_000;
const POLL = { timeout: WAIT_MS, interval: 250 };
const COPIES = `SELECT slot_name FROM pg_replication_slots
  WHERE synced AND NOT temporary AND invalidation_reason IS NULL ORDER BY 1`;

let lab: Lab;
let cluster: Cluster;
let subscriber: PostgresServer;
let receiver: Receiver;
let writer: SteadyWriter;
let cascading: Node;

async function configure(body: object): Promise<void> {
  const primary = await cluster.waitForPrimary();
  const answer = await primary.rest('/config', { method: 'PATCH', body, deadlineMs: WAIT_MS });
  expect(answer.status, answer.text).toBe(200);
}

async function show(node: Node, name: string): Promise<unknown> {
  return (await node.query(`SHOW ${name}`))[0]?.[name];
}

async function waitsFor(primary: Node, standbys: readonly Node[]): Promise<void> {
  const slots = standbys.map(({ name }) => name).join();
  await expect.poll(() => show(primary, 'synchronized_standby_slots'), POLL).toBe(slots);
}

async function settled(): Promise<[primary: Node, Node, Node]> {
  const primary = await cluster.healthy(WAIT_MS);
  const standbys = cluster.others(primary.name) as [Node, Node];
  for (const node of standbys)
    await expect
      .poll(() => node.query(COPIES), POLL)
      .toEqual([{ slot_name: 'cdc' }, { slot_name: 'sub' }]);
  await waitsFor(primary, standbys);
  return [primary, ...standbys];
}

async function switchOver(leader: Node, candidate: Node): Promise<void> {
  const role = async () =>
    (await cluster.members())?.find(({ name }) => name === candidate.name)?.role;
  await expect.poll(role, POLL).toBe('quorum_standby');
  const body = { leader: leader.name, candidate: candidate.name };
  const answer = await leader.rest('/switchover', { method: 'POST', body, deadlineMs: WAIT_MS });
  expect(answer.status, answer.text).toBe(200);
}

let firstRow = 0;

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

describe(
  'failover slots',
  needs(NEW >= 17, 'PostgreSQL 17 in TENURE_LAB_NEWER_BIN_DIR', { timeout: 300_000 }),
  () => {
    beforeAll(async () => {
      lab = Lab.open();
      const postgresql = { parameters: { wal_level: 'logical' } };
      const dcs = {
        ttl: 15,
        loop_wait: 1,
        retry_timeout: 5,
        synchronous_mode: 'quorum',
        postgresql,
      };
      cluster = await Cluster.start(lab, { dcs, config: { postgresql: { bin_dir: NEW_BIN_DIR } } });
      const parameters = { wal_retrieve_retry_interval: 200 };
      subscriber = await PostgresServer.start(lab, { name: 'subscriber', parameters });
      await cluster.healthy(WAIT_MS);
      writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 50 });
    }, 300_000);

    beforeEach(() => tellOnFailure(cluster.nodes));

    afterAll(async () => {
      await writer?.stop();
      await lab.close();
    });

    it("synchronizes a consumer's slot and an entry of slots, without a restart", async () => {
      const primary = await cluster.healthy(WAIT_MS);
      const port = cluster.haproxy.ports.primary;
      const postmasters = cluster.nodes.map((node) => node.postmaster());
      await waitsFor(primary, []);
      await primary.query(`CREATE PUBLICATION pub FOR TABLE ${writer.table}`);
      await primary.query(
        "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)",
      );
      firstRow = writer.acknowledged.length + 1;
      receiver = await startReceiver(lab, NEW_BIN_DIR, port, 'cdc');
      await waitsFor(primary, cluster.others(primary.name));
      await configure({
        slots: { sub: { type: 'logical', database: 'postgres', plugin: 'pgoutput' } },
      });
      await expect.poll(() => saidBy(primary), POLL).toContain('created logical slot sub');
      await subscriber.query(
        `CREATE TABLE ${writer.table} (id bigint PRIMARY KEY, at timestamptz)`,
      );
      await subscriber.query(`CREATE SUBSCRIPTION sub
      CONNECTION 'host=127.0.0.1 port=${port} user=postgres dbname=postgres'
      PUBLICATION pub WITH (create_slot = false)`);
      await settled();
      await consumersCatchUp();
      expect(cluster.nodes.map((node) => node.postmaster())).toEqual(postmasters);
    });

    it('keeps the slots in switchovers there and back, with an idle consumer and a frozen standby', async () => {
      const [primary, standby, third] = await settled();
      await subscriber.query('ALTER SUBSCRIPTION sub DISABLE');
      await switchOver(primary, standby);
      await settled();
      const resume = third.freeze();
      await writer.acknowledges(2, WAIT_MS);
      await switchOver(standby, primary).finally(resume);
      expect(saidBy(standby)).not.toMatch(/has stopped reading|read too slowly/);
      await settled();
      // pg_recvlogical reconnects every 5 s.
      await expect.poll(() => slotFindings(primary), POLL).toEqual([]);
      await subscriber.query('ALTER SUBSCRIPTION sub ENABLE');
      await consumersCatchUp();
    });

    it('waits in a switchover until the candidate has dropped its copy of a dropped slot', async () => {
      const [primary, standby] = await settled();
      await primary.query(
        "SELECT pg_create_logical_replication_slot('brief', 'pgoutput', failover => true)",
      );
      const copies = async () => {
        await primary.query(`SELECT pg_log_standby_snapshot(),
          pg_replication_slot_advance('brief', pg_current_wal_lsn())`);
        return await standby.query(COPIES);
      };
      await expect.poll(copies, POLL).toContainEqual({ slot_name: 'brief' });
      // An idle worker sleeps for up to 30 s.
      const [worker] = await standby.query(
        "SELECT pid FROM pg_stat_activity WHERE backend_type = 'slotsync worker'",
      );
      process.kill(worker?.pid, 'SIGSTOP');
      const wake = async (): Promise<void> => {
        try {
          await expect.poll(() => saidBy(primary), POLL).toContain('the dropped slot brief');
        } finally {
          process.kill(worker?.pid, 'SIGCONT');
        }
      };
      await primary.query("SELECT pg_drop_replication_slot('brief')");
      await Promise.all([switchOver(primary, standby), wake()]);
      const brief = "SELECT FROM pg_replication_slots WHERE slot_name = 'brief'";
      expect(await standby.query(brief)).toEqual([]);
      await consumersCatchUp();
    });

    it('sends no row that a power loss takes away, and goes on while that member is off', async () => {
      const [primary] = await settled();
      await commitInIsolation(primary, writer.table);
      const waiting =
        "SELECT FROM pg_stat_activity WHERE wait_event = 'WaitForStandbyConfirmation'";
      await expect.poll(() => primary.query(waiting), POLL).toHaveLength(2);
      // As in a power loss, the standbys' connections stay open and get no answer.
      primary.freeze();
      const successor = await cluster.waitForPrimary({ not: primary.name, deadlineMs: WAIT_MS });
      await primary.killEverything();
      await consumersCatchUp();
      expect(await subscriber.query(`SELECT id FROM ${writer.table} WHERE id < 0`)).toEqual([]);
      expect(await receiver.ids()).not.toContain(-1);
      expect(saidBy(successor)).not.toMatch(/the consumer of logical slot/);
      await primary.start();
      await settled();
      expect(saidBy(primary)).toContain('rewinding to');
    });

    it("follows the candidates in asynchronous mode, and names what the operator's own list waits for", async () => {
      await configure({ synchronous_mode: false });
      await expect
        .poll(async () => show(await cluster.waitForPrimary(), 'synchronous_standby_names'), POLL)
        .toBe('');
      const [primary, lost, other] = await settled();
      const resume = lost.freeze();
      await waitsFor(primary, [other]);
      await consumersCatchUp();
      resume();
      await settled();
      await lost.stop();
      await configure({ postgresql: { parameters: { synchronized_standby_slots: lost.name } } });
      const problem = `synchronized_standby_slots names slot ${lost.name}, which is inactive.`;
      await expect.poll(() => slotFindings(primary), POLL).toMatchObject([{ problem }]);
      await configure({ postgresql: { parameters: { synchronized_standby_slots: null } } });
      await consumersCatchUp();
      lost.configure({ tags: { replicatefrom: other.name } });
      await lost.start();
      cascading = lost;
    });

    it('refuses a switchover that would lose a slot, until a restart has copied it', async () => {
      const primary = await cluster.waitForPrimary();
      const state = async () =>
        (await cluster.members())?.find(({ name }) => name === cascading.name)?.state;
      await expect.poll(state, POLL).toBe('streaming');
      await primary.query(
        "SELECT pg_create_logical_replication_slot('late', 'pgoutput', failover => true)",
      );
      const post = { method: 'POST', deadlineMs: WAIT_MS };
      const body = { leader: primary.name, candidate: cascading.name };
      const refusal = await primary.rest('/switchover', { ...post, body });
      expect(refusal.text).toContain(`${cascading.name} has no usable copy of logical slot late`);
      const findings = async () =>
        (await slotFindings(primary, 'slots.not-synchronized')).filter(
          ({ member }) => member === cascading.name,
        );
      const found = await findings();
      expect(found).toHaveLength(1);
      await typeRemedies(found);
      const copy = "SELECT FROM pg_replication_slots WHERE slot_name = 'late'";
      expect(await cascading.query(copy)).toHaveLength(1);
      await expect.poll(findings, POLL).toEqual([]);
      await primary.query("SELECT pg_drop_replication_slot('late')");
      await expect.poll(() => cascading.query(copy), POLL).toEqual([]);
    });

    it('advances the copies of a cascading standby, and removes everything with the last slot', async () => {
      const primary = await cluster.waitForPrimary();
      const [now] = await primary.query('SELECT pg_current_wal_lsn() AS lsn');
      const logical = "SELECT FROM pg_replication_slots WHERE slot_type = 'logical'";
      for (const node of cluster.nodes)
        await expect
          .poll(() => node.query(`${logical} AND confirmed_flush_lsn > $1`, [now?.lsn]), POLL)
          .toHaveLength(2);
      await receiver.stop();
      await subscriber.query('ALTER SUBSCRIPTION sub DISABLE');
      await expect
        .poll(() => primary.query("SELECT pg_drop_replication_slot('cdc')"), POLL)
        .toHaveLength(1);
      await configure({ slots: null });
      for (const node of cluster.nodes) {
        await expect.poll(() => node.query(logical), POLL).toEqual([]);
        await expect.poll(() => show(node, 'hot_standby_feedback'), POLL).toBe('off');
        await waitsFor(node, []);
      }
    });
  },
);
