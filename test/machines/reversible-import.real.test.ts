/**
 * A reversible import into the cluster of `init`, under writers. The tests share one cluster, in order.
 * TENURE_LAB_NEWER_BIN_DIR gives it a newer major version than the source.
 */
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { NEW, NEW_BIN_DIR } from '../ctl/maintenance/upgrade/site.ts';
import {
  CHECKOUT,
  guarantee,
  Lab,
  PostgresServer,
  query,
  SteadyWriter,
  waitFor,
} from '../support/lab/index.ts';
import { PATIENTLY } from './etcd/etcd-site.ts';
import { rotate } from './rotation/rotation-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from './site.ts';

const TEST_MS = 360_000;
const REVERSIBLY = ['--method', 'logical', '--reversible', '--force'];
const SHOP = { database: 'shop', user: 'app', password: 'app', everyMs: 50, connectMs: 5000 };

let lab: Lab;
let source: PostgresServer;
/** Those that are running. */
let machines: [TestMachine, TestMachine, TestMachine];
/** It is never turned off. */
let db3: TestMachine;
const writers: SteadyWriter[] = [];

const url = (database: string) => `postgresql://postgres@127.0.0.1:${source.port}/${database}`;
const onSource = (sql: string) => query({ port: source.port, database: 'shop' }, sql);
const onCluster = (sql: string) => query({ ...db3.login(PORTS.primary), database: 'shop' }, sql);
const slots = async () => {
  const sql = "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical'";
  return (await Promise.all(machines.map((machine) => machine.values(sql)))).flat();
};

async function sourceFollows(): Promise<void> {
  await writers[1]?.acknowledges(5, 120_000);
  const row = `SELECT FROM later WHERE id = ${writers[1]?.acknowledged.at(-1)?.id}`;
  await expect.poll(() => onSource(row), PATIENTLY).toHaveLength(1);
}

beforeAll(async () => {
  vi.stubEnv('PATH', `${NEW_BIN_DIR}:${process.env.PATH}`);
  lab = Lab.open();
  const parameters = { fsync: 'off', wal_level: 'logical' };
  source = await PostgresServer.start(lab, { name: 'source', parameters });
  await source.query('CREATE DATABASE shop');
  await source.query(`SET password_encryption = 'scram-sha-256';
    CREATE ROLE app LOGIN PASSWORD 'app'; ALTER DATABASE shop OWNER TO app`);
  await onSource(`SET ROLE app; CREATE TABLE later (id bigint PRIMARY KEY, n serial);
    CREATE UNLOGGED TABLE cache (n int)`);
  const machine = siteIn(lab);
  machines = [machine('db1'), machine('db2'), machine('db3')];
  db3 = machines[2];
  await found(machines, '--postgres-version', String(NEW));
}, TEST_MS);

afterAll(async () => {
  for (const writer of writers) await writer.stop();
  vi.unstubAllEnvs();
  await lab.close();
});

it(
  'cuts over once the standbys have the slot',
  async () => {
    writers.push(await SteadyWriter.start({ ...SHOP, port: source.port }));
    const output = succeeded(await db3.ctl('import', url('shop'), ...REVERSIBLY));
    expect(output).not.toMatch(/would lose the way back|could not follow/);
    expect(await slots()).toHaveLength(3);
    await writers[0]?.stop();
    writers.push(
      await SteadyWriter.start({ ...db3.login(PORTS.primary), ...SHOP, table: 'later' }),
    );
    await sourceFollows();
  },
  TEST_MS,
);

it(
  "keeps the source following through a rotation, a switchover and the primary's power loss",
  async () => {
    await rotate(db3, '--passwords');
    const output = succeeded(await db3.ctl('switchover', '--candidate', 'db2', '--force'));
    expect(output).not.toMatch(/loses|lacks/);
    await sourceFollows();
    const quorum = "SELECT FROM pg_stat_replication WHERE sync_state = 'quorum'";
    await expect.poll(() => onCluster(quorum), PATIENTLY).toHaveLength(2);
    await machines.splice(1, 1)[0]?.powerOff();
    await sourceFollows();
  },
  TEST_MS,
);

it(
  'rolls back after the command was killed, and loses no acknowledged row',
  async () => {
    const rollback = ['import', url('shop'), '--rollback', '--force'];
    const blocker = await source.connect({ database: 'shop' });
    await blocker.query('BEGIN READ WRITE; LOCK cache IN SHARE MODE');
    const killed = execa(join(CHECKOUT, 'bin/tenurectl'), ['-c', db3.layout.tenure, ...rollback], {
      cwd: lab.folder,
      reject: false,
    });
    let ended = false;
    void killed.then(() => {
      ended = true;
    });
    const waits =
      "SELECT FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'DELETE'";
    const stalls = async () => ended || (await source.query(waits)).length > 0;
    await waitFor('the rollback to stall', 120_000, stalls);
    killed.kill('SIGKILL');
    expect(await killed).toMatchObject({
      signal: 'SIGKILL',
      stderr: expect.not.stringContaining('Error'),
    });
    await blocker.end();
    await expect(onCluster('SELECT')).rejects.toThrow('not currently accepting connections');
    await expect(onSource('DELETE FROM cache')).rejects.toThrow('read-only');

    let outcome = await db3.ctl(...rollback);
    // Before PostgreSQL 17, the source may have had commits that the power loss abandoned.
    const remedy = /ALTER PUBLICATION \w+ DROP TABLE/.exec(outcome.text);
    if (remedy !== null && NEW < 17) {
      await onCluster(`${remedy} later`);
      outcome = await db3.ctl(...rollback);
    }
    expect(succeeded(outcome)).toContain('All rows are identical');
    const client = await source.connect(SHOP);
    for (const writer of writers) {
      await writer.stop();
      await guarantee('lost commit', async () => expect(await writer.missing(client)).toEqual([]));
    }
    const next = 'INSERT INTO later VALUES (0) RETURNING n > (SELECT max(n) FROM later) AS fresh';
    expect((await client.query(next)).rows).toEqual([{ fresh: true }]);
    await client.end();
    await expect.poll(slots, PATIENTLY).toEqual([]);
  },
  TEST_MS,
);

it(
  'gives up the way back to a source that is gone, by the remedy of doctor',
  async () => {
    await source.query('CREATE DATABASE gone');
    succeeded(await db3.ctl('import', url('gone'), ...REVERSIBLY));
    await source.stop();
    // The remedy has no command while the primary is too slow to name the slot's database.
    const command = await waitFor("the finding's command", 120_000, async () => {
      const { findings } = await db3.doctor();
      return findings.find(({ id }) => id === 'slots.idle')?.remedy[0]?.command ?? false;
    });
    const PATH = `${join(CHECKOUT, 'bin')}:${process.env.PATH}`;
    await execa('sh', ['-c', command], { env: { PATH }, input: 'finish\n' });
    await expect.poll(slots, PATIENTLY).toEqual([]);
  },
  TEST_MS,
);
