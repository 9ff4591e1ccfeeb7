/** Lock queues and read-only databases on one real server: what its monitoring reads, the finding, and the typed remedy. */
import { join } from 'node:path';
import { execa } from 'execa';
import { Client } from 'pg';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import { signalSql } from '../../src/health/remedies.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { resources } from '../../src/protocol/resources.ts';
import { factsWith, known } from '../ctl/doctor/facts.ts';
import {
  cachedInitdb,
  clock,
  type Node,
  never,
  noProgress,
  PostgresLab,
  settings,
} from '../postgres/lab.ts';
import { binDir, waitFor } from '../support/lab/index.ts';
import { typeRemedies } from './doctor-on.ts';

// A queue then counts as soon as the primary reports it, after about 4 s.
vi.hoisted(() => vi.stubEnv('TENURE_TEST_TIME_SCALE', '10'));
vi.setConfig({ testTimeout: 60_000, hookTimeout: 60_000 });

const QUEUE = 'transactions.lock-queue';
const UNWRITABLE = 'transactions.unwritable';
const lab = new PostgresLab();
const clients: Client[] = [];
let node: Node;

const PARAMETERS = { max_connections: '250', max_prepared_transactions: '4' };
const ADMIN = '-c default_transaction_read_only=off';

async function connect(user = 'app', options = '', database = 'shop'): Promise<Client> {
  const address = { host: '127.0.0.1', port: node.port };
  const client = new Client({ ...address, user, database, options, application_name: 'web' });
  client.on('error', () => undefined);
  await client.connect();
  clients.push(client);
  return client;
}

const admin = async (sql: string) => (await connect('postgres', ADMIN, 'postgres')).query(sql);

/** Returns once the statements have run or wait for a lock. */
async function session(sql: string) {
  const client = await connect();
  const pid: number = (await client.query('SELECT pg_backend_pid() AS pid')).rows[0].pid;
  let hasEnded = false;
  const outcome = client
    .query(sql)
    .then(() => 'done', String)
    .finally(() => {
      hasEnded = true;
    });
  const waits = `SELECT FROM pg_stat_activity WHERE pid = ${pid} AND wait_event_type IN ('Lock', 'Timeout', 'IPC')`;
  await waitFor(sql, 20_000, async () => hasEnded || (await lab.ask(node, waits)).length > 0);
  return { client, pid, outcome };
}

async function report() {
  const result = await node.postgres.statistics.read();
  if (!result.known) throw new Error(result.why);
  const { limits, lockQueues } = result;
  return resources().parse({ disks: known([]), limits, lockQueues });
}

async function findings(): Promise<Finding[]> {
  const primary = { host: '127.0.0.1', port: node.port, resources: await report() };
  const { findings, unchecked } = examine(factsWith({ primary }));
  expect(unchecked.filter(({ checks }) => checks.includes('transactions'))).toEqual([]);
  return findings.filter(({ id }) => id.startsWith('transactions.'));
}

const finds = (id: string, problem = /./): Promise<Finding> =>
  waitFor(id, 20_000, async (seen) => {
    const all = await findings();
    seen(JSON.stringify(all));
    return all.find((one) => one.id === id && problem.test(one.problem));
  });

const clears = () => expect.poll(findings, { timeout: 20_000, interval: 200 }).toEqual([]);

/** For longer than a queue needs to count. */
async function staysQuiet(): Promise<void> {
  for (const end = clock.now() + 7000; clock.now() < end; await clock.wait(200))
    expect(await findings()).toEqual([]);
}

const type = (finding: Finding, command = /./) =>
  typeRemedies([
    { ...finding, remedy: finding.remedy.filter((one) => command.test(one.command ?? '')) },
  ]);

beforeAll(async () => {
  node = await lab.node('n1', { binNames: { initdb: cachedInitdb(lab) } });
  await node.postgres.configure(settings({ parameters: PARAMETERS }));
  await node.postgres.bootstrap(noProgress, never);
  await admin('CREATE ROLE app LOGIN');
  await admin('CREATE DATABASE shop OWNER app');
  await session('CREATE TABLE orders AS SELECT generate_series(1, 3) AS id, 0 AS n');
});
afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.end()));
  await lab.ask(
    node,
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'",
  );
});
afterAll(() => lab.close());

describe('a lock queue', () => {
  const INSERT = 'INSERT INTO orders VALUES (9, 9)';
  const update = (id: number): string => `UPDATE orders SET n = n + 1 WHERE id = ${id}`;

  async function queueBehindAlterTable() {
    const root = await session("BEGIN; SELECT 'secret' FROM orders");
    const alter = await session("ALTER TABLE orders ALTER n SET DEFAULT length('secret')");
    return { root, alter, writer: await session(INSERT) };
  }

  it('names the idle session behind an ALTER TABLE and 200 writers, and its command ends that session', async () => {
    const { root, alter, writer } = await queueBehindAlterTable();
    const others: Promise<unknown>[] = [];
    while (others.length < 199) others.push((await connect()).query(INSERT));
    const finding = await finds(QUEUE, /201 sessions/);
    expect(finding.severity).toBe('error');
    expect(finding.problem.replace(/\d+ s\b/g, 'N s')).toBe(
      `On n1, 201 sessions wait for a lock on table public.orders in database shop. Process ${root.pid} (role app, application web) has been blocking them for at least N s. It is idle in a transaction that began N s ago. Process ${alter.pid} has asked for the table's AccessExclusiveLock, and others wait behind it.`,
    );
    expect(JSON.stringify([await report(), finding])).not.toMatch(/secret|INSERT|ALTER/);
    await type(finding, /client_addr|pg_terminate_backend/);
    expect(await Promise.all([alter.outcome, writer.outcome])).toEqual(['done', 'done']);
    await Promise.all(others);
    await clears();
  });

  it('is also resolved by cancelling the ALTER TABLE, and its commands spare later transactions', async () => {
    const { root, alter, writer } = await queueBehindAlterTable();
    const finding = await finds(QUEUE);
    await type(finding, /pg_cancel_backend/);
    expect(await alter.outcome).toMatch(/canceling statement/);
    expect(await writer.outcome).toBe('done');
    await root.client.query('COMMIT');
    await root.client.query('BEGIN');
    await type(finding);
    await expect(root.client.query('COMMIT')).resolves.toBeDefined();
  });

  it('follows a chain of row locks to its root', async () => {
    const root = await session(`BEGIN; ${update(1)}`);
    await session(`BEGIN; ${update(2)}; ${update(1)}; COMMIT`);
    await session(`BEGIN; ${update(3)}; ${update(2)}; COMMIT`);
    const last = await session(update(3));
    const finding = await finds(QUEUE, /3 sessions wait for a lock on table public.orders/);
    expect(finding.problem.match(/Process \d+/g)).toEqual([`Process ${root.pid}`]);
    await type(finding);
    expect(await last.outcome).toBe('done');
  });

  it('names the prepared transaction that blocks, and not one that only reads the table', async () => {
    await session("BEGIN; TABLE orders; PREPARE TRANSACTION 'reads'");
    await session("BEGIN; LOCK orders IN SHARE MODE; PREPARE TRANSACTION 'it''s'");
    const writer = await session(INSERT);
    const finding = await finds(QUEUE, /The prepared transaction 'it''s' has been blocking it/);
    expect(finding).toMatchObject({
      severity: 'error',
      problem: expect.not.stringMatching(/reads/),
    });
    await type(finding);
    expect(await writer.outcome).toBe('done');
    await session("ROLLBACK PREPARED 'reads'");
  });

  it('is found although each waiter gives up after its lock_timeout', async () => {
    const root = await session('BEGIN; LOCK orders');
    const retry = `LOOP BEGIN ${INSERT}; EXIT; EXCEPTION WHEN lock_not_available THEN END; END LOOP`;
    await session(`SET lock_timeout = 100; DO $$ BEGIN ${retry}; END $$`);
    await finds(QUEUE, new RegExp(`Process ${root.pid} `));
  });

  it('is reported without names while the catalog of the tables is locked', async () => {
    await queueBehindAlterTable();
    await (await connect('postgres', '', 'shop')).query('BEGIN; LOCK pg_class');
    await finds(QUEUE, /sessions wait for a lock in database shop/);
  });

  it('is not raised by pgbench, a waiter for an advisory lock, or CREATE INDEX CONCURRENTLY', async () => {
    const pgbench = (...args: string[]) =>
      execa(join(binDir(), 'pgbench'), [
        '-h',
        '127.0.0.1',
        '-p',
        `${node.port}`,
        '-U',
        'app',
        ...args,
        'shop',
      ]);
    await pgbench('-i');
    await session(`BEGIN; SELECT pg_advisory_xact_lock(1); ${update(1)}`);
    await session('SELECT pg_advisory_lock(1)');
    await session('CREATE INDEX CONCURRENTLY ON orders (id)');
    const load = pgbench('-n', '-c', '20', '-T', '7');
    await staysQuiet();
    await load;
  });

  it('is a warning when many sessions wait for the advisory lock of an idle session', async () => {
    await session('SELECT pg_advisory_lock(2)');
    for (let more = 5; more > 0; more--) await session('SELECT pg_advisory_xact_lock(2)');
    const finding = await finds(QUEUE, /It holds an advisory lock/);
    expect(finding.severity).toBe('warning');
    await type(finding);
    await clears();
  });
});

it('the remedy for wraparound ends the transaction that holds VACUUM back, and no later one', async () => {
  const { client, pid } = await session('BEGIN; SELECT pg_current_xact_id()');
  const remedy = async (): Promise<string> => {
    await admin('SELECT pg_current_xact_id()');
    const horizon = (await report()).limits?.horizons.find((one) => one.pid === pid);
    return signalSql('pg_terminate_backend', horizon ?? { pid: null });
  };
  const outdated = await remedy();
  await client.query('COMMIT');
  await client.query('BEGIN; SELECT pg_current_xact_id()');
  expect((await admin(outdated)).rowCount).toBe(0);
  expect((await admin(await remedy())).rowCount).toBe(1);
});

describe('a database that accepts no writes', () => {
  const ON = 'SET default_transaction_read_only = on';

  it.each([
    [`ALTER DATABASE shop ${ON}`, /database shop: .* is on for database shop\./],
    [`ALTER ROLE app ${ON}`, /database shop: .* is on for role app\./],
    [`ALTER ROLE app IN DATABASE shop ${ON}`, /on for role app in database shop\./],
    [`ALTER ROLE ALL ${ON}`, /databases shop, postgres: .* on for all roles\./],
    [`ALTER SYSTEM ${ON}`, /ALTER SYSTEM has turned/],
    ['ALTER DATABASE shop ALLOW_CONNECTIONS false', /shop allows no connections/],
    ['ALTER DATABASE shop CONNECTION LIMIT 0', /shop has the connection limit 0/],
  ])('is an error after %s, and the remedy works', async (statement, problem) => {
    await admin(statement);
    await admin('SELECT pg_reload_conf()');
    const finding = await finds(UNWRITABLE, problem);
    expect(finding.severity).toBe('error');
    await type(finding);
    await clears();
    expect(await (await session('DELETE FROM orders WHERE id = 9')).outcome).toBe('done');
  });

  it('is a warning beside another database, and no finding if only a reader is read-only', async () => {
    await admin(`CREATE ROLE reader; ALTER ROLE reader ${ON}`);
    await admin('CREATE DATABASE retired');
    expect(await findings()).toEqual([]);
    await admin(`ALTER DATABASE retired ${ON}`);
    expect(await findings()).toMatchObject([{ id: UNWRITABLE, severity: 'warning' }]);
    await admin('DROP DATABASE retired');
  });

  it("is found in the server's configuration, except in a drill", async () => {
    const configure = async (more: Record<string, string>) => {
      await node.postgres.configure(settings({ parameters: { ...PARAMETERS, ...more } }));
    };
    await configure({ default_transaction_read_only: 'on' });
    await finds(UNWRITABLE, /is on in the server's configuration/);
    await configure({ default_transaction_read_only: 'on', 'tenure.drill': 'open' });
    await clears();
  });
});
