/**
 * The slot of a consumer that is not connected survives elections and clones, and consumers that take every WAL sender
 * are reported. The tests share one cluster, in order.
 */
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { NEW, NEW_BIN_DIR } from '../../ctl/maintenance/upgrade/site.ts';
import { ACCOUNTS, Cluster, Lab, type Node } from '../../support/lab/index.ts';
import { sampleSettings } from '../../support/lab/sample.ts';
import { needs } from '../../support/needs.ts';
import { saidBy, tellOnFailure } from '../daemon/watching.ts';
import { slotFindings } from './consumers.ts';

const WAIT_MS = 90_000;
const POLL = { timeout: WAIT_MS, interval: 250 };
const SENDERS = 6;

let lab: Lab;
let cluster: Cluster;
/** PostgreSQL synchronizes no slot on it at first. A tie would go to it, by its name. */
let lacking: Node;
let rows = 0;

async function post(node: Node, path: string, body: object): Promise<void> {
  const answer = await node.rest(path, { method: 'POST', body, deadlineMs: WAIT_MS });
  expect(answer.status, answer.text).toBeLessThan(300);
}

async function synchronize(node: Node, value: 'on' | 'off'): Promise<void> {
  // The setting is also off while there is no slot, so only a second one shows that the daemon has read the file.
  const parameters = { sync_replication_slots: value, 'test.reloaded': value };
  node.configure({ postgresql: { parameters } });
  await post(node, '/reload', {});
  const both = `SELECT current_setting('sync_replication_slots') AS setting,
    current_setting('test.reloaded', true) AS reloaded`;
  await expect.poll(() => node.query(both), POLL).toEqual([{ setting: value, reloaded: value }]);
}

/** If PostgreSQL's own copy stays temporary, the standby restarts after a minute. */
async function getsCopy(node: Node): Promise<void> {
  const copy = `SELECT FROM pg_replication_slots
    WHERE slot_name = 'cdc' AND synced AND NOT temporary AND invalidation_reason IS NULL`;
  await expect.poll(() => node.query(copy), { ...POLL, timeout: 2 * WAIT_MS }).toHaveLength(1);
}

async function settled(): Promise<Node> {
  const primary = await cluster.healthy(WAIT_MS);
  const listed = async () =>
    (await cluster.members())?.filter(({ role }) => role === 'quorum_standby');
  await expect.poll(listed, POLL).toHaveLength(2);
  return primary;
}

/** Leaves the slot's position several segments and checkpoints behind. */
async function write(primary: Node): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await primary.query(`INSERT INTO orders VALUES (${++rows})`);
    await primary.query('SELECT pg_switch_wal()');
    await primary.query('CHECKPOINT');
  }
}

async function keepsEveryChange(primary: Node): Promise<void> {
  const inserts =
    "SELECT FROM pg_logical_slot_peek_changes('cdc', NULL, NULL) WHERE data LIKE '%INSERT%'";
  await expect.poll(() => primary.query(inserts), POLL).toHaveLength(rows);
}

const errorsOf = async (node: Node, prefix?: string) =>
  (await slotFindings(node, prefix)).filter(({ severity }) => severity === 'error');

/** Opens replication connections until the server refuses one. */
async function takeSenders(node: Node): Promise<pg.Client[]> {
  const clients: pg.Client[] = [];
  const config = {
    host: node.address,
    port: node.postgresPort,
    user: ACCOUNTS.superuser.username,
    password: ACCOUNTS.superuser.password,
    database: 'postgres',
    replication: 'database',
  };
  const taken = async (): Promise<unknown> => {
    for (;;) {
      const client = new pg.Client(config).on('error', () => undefined);
      if ((await client.connect().catch(() => null)) === null) break;
      clients.push(client);
    }
    const lasting = `SELECT FROM pg_stat_replication WHERE state = 'streaming' OR usename = 'postgres'`;
    return (await node.query(lasting)).length;
  };
  await expect.poll(taken, POLL).toBe(SENDERS);
  return clients;
}

describe(
  'an idle consumer',
  needs(NEW >= 17, 'PostgreSQL 17 in TENURE_LAB_NEWER_BIN_DIR', { timeout: 300_000 }),
  () => {
    beforeAll(async () => {
      lab = Lab.open();
      const parameters = { wal_level: 'logical', wal_keep_size: '16MB', max_wal_senders: SENDERS };
      const dcs = {
        ttl: 15,
        loop_wait: 1,
        retry_timeout: 5,
        synchronous_mode: 'quorum',
        // The slot `plain` is to be lost.
        tenure: sampleSettings({ tenure: { takeover_limit: 20, keep_logical_slots: false } })
          .tenure,
        postgresql: { parameters },
      };
      const config = { postgresql: { bin_dir: NEW_BIN_DIR } };
      cluster = await Cluster.start(lab, { dcs, config, haproxy: false });
    }, 300_000);

    beforeEach(() => tellOnFailure(cluster.nodes));

    afterAll(() => lab.close());

    it('gets a copy of its new slot on the standby that synchronizes', async () => {
      const primary = await settled();
      const [first, second] = cluster.others(primary.name) as [Node, Node];
      lacking = first;
      await synchronize(lacking, 'off');
      await primary.query('CREATE TABLE orders (id int)');
      await primary.query(`SELECT pg_create_logical_replication_slot('plain', 'test_decoding'),
        pg_create_logical_replication_slot('cdc', 'test_decoding', failover => true)`);
      await getsCopy(second);
      // An election ranks the members by what their daemons have published.
      const published = async (key: string) =>
        (await cluster.etcd.get(`/service/demo/${key}`))?.value;
      await expect.poll(() => published('status'), POLL).toContain('"cdc"');
      await expect.poll(() => published(`members/${second.name}`), POLL).toContain('"cdc"');
      await write(primary);
    });

    it('keeps its slot in a takeover, because the standby with the copy wins', async () => {
      const primary = await settled();
      await primary.killEverything();
      const successor = await cluster.waitForPrimary({ not: primary.name, deadlineMs: WAIT_MS });
      await primary.start();
      expect(saidBy(successor)).toContain(`taking the leader key from ${primary.name}`);
      expect(successor.name).not.toBe(lacking.name);
      await keepsEveryChange(successor);
    });

    it('reports a slot outside slots that was lost, until the operator gives it up', async () => {
      const primary = await settled();
      await expect
        .poll(() => errorsOf(primary), POLL)
        .toMatchObject([
          { id: 'slots.logical-unusable', problem: expect.stringContaining('plain was lost') },
        ]);
      const [finding] = await errorsOf(primary);
      await execa('sh', ['-c', finding?.remedy.at(-1)?.command ?? 'false']);
      await expect.poll(() => errorsOf(primary), POLL).toEqual([]);
    });

    it('gets a copy on a reinitialized standby, which takes over when the primary is stopped', async () => {
      const primary = await settled();
      const standby = cluster.others(primary.name).find((node) => node !== lacking) as Node;
      await write(primary);
      const cloned = saidBy(standby).length;
      await post(standby, '/reinitialize', {});
      await expect
        .poll(() => saidBy(standby).slice(cloned), POLL)
        .toContain('copied logical slot cdc');
      await settled();
      await getsCopy(standby);
      await primary.stop(WAIT_MS);
      const successor = await cluster.waitForPrimary({ not: primary.name, deadlineMs: WAIT_MS });
      await primary.start();
      expect(successor.name).toBe(standby.name);
      await keepsEveryChange(successor);
    });

    it('gets a copy by itself on a running standby that has removed the WAL', async () => {
      const primary = await settled();
      const oldest =
        'SELECT min(right(name, 16)) AS name FROM pg_ls_waldir() WHERE length(name) = 24';
      const [needed] = await primary.query(
        "SELECT right(pg_walfile_name(restart_lsn), 16) AS name FROM pg_replication_slots WHERE slot_name = 'cdc'",
      );
      const hasRemoved = async () => {
        await write(primary);
        await lacking.query('CHECKPOINT');
        return String((await lacking.query(oldest))[0]?.name) > String(needed?.name);
      };
      await expect.poll(hasRemoved, { ...POLL, interval: 2000 }).toBe(true);
      await synchronize(lacking, 'on');
      await getsCopy(lacking);
      await settled();
      await post(primary, '/switchover', { leader: primary.name, candidate: lacking.name });
      await keepsEveryChange(lacking);
    });

    it('reports a failover slot that a manual failover gave up, until it is created again', async () => {
      const primary = await settled();
      const [standby] = cluster.others(primary.name) as [Node];
      const create =
        "SELECT pg_create_logical_replication_slot('late', 'pgoutput', failover => true)";
      await synchronize(standby, 'off');
      await primary.query(create);
      await post(primary, '/failover', { candidate: standby.name });
      await expect
        .poll(() => errorsOf(standby), POLL)
        .toMatchObject([{ problem: expect.stringContaining('late was lost') }]);
      await standby.query(create);
      await expect.poll(() => errorsOf(standby), POLL).toEqual([]);
    });

    it('starts a former primary although consumers have taken every WAL sender, and says so', async () => {
      const former = await settled();
      await former.stop(WAIT_MS);
      const primary = await cluster.waitForPrimary({ not: former.name, deadlineMs: WAIT_MS });
      await cluster.waitForStreaming(1, WAIT_MS);
      const clients = await takeSenders(primary);
      try {
        await former.start();
        expect
          .soft(await errorsOf(primary, 'connections.'))
          .toMatchObject([{ id: 'connections.wal-senders', member: primary.name }]);
        await expect
          .poll(() => former.query('SELECT pg_is_in_recovery() AS standby'), POLL)
          .toEqual([{ standby: true }]);
        await expect.poll(() => saidBy(former), POLL).toContain('has no free WAL sender');
      } finally {
        await Promise.all(clients.map((client) => client.end()));
      }
      await settled();
    });
  },
);
