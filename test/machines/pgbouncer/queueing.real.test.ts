/** Pools whose clients must wait instead of failing. db2 has the newer PgBouncer, if there is one. */
import { appendFileSync } from 'node:fs';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { pgbouncerConsole } from '../../../src/machines/pgbouncer/connection.ts';
import { reloadPgBouncer } from '../../../src/machines/pgbouncer/reload.ts';
import { readMachine } from '../../../src/machines/settings.ts';
import { processesOf } from '../../../src/machines/system/processes.ts';
import { Lab } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { found, PORTS, siteIn, TestMachine } from '../site.ts';

const NEWER = process.env.TENURE_LAB_NEWER_PGBOUNCER_DIR;
const SOON = { timeout: 60_000, interval: 500 };
const TENANTS = Array.from({ length: 60 }, (_, at) => `t${at}`);

describe('the pools of a cluster', { timeout: 180_000 }, () => {
  let lab: Lab;
  let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  const all = (): TestMachine[] => [db1, db2, db3];

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
    if (NEWER)
      db2 = new TestMachine(lab, 'db2', db2.address, { PATH: `${NEWER}:${process.env.PATH}` });
    await found([db1, db2, db3], '--pgbouncer');
  }, 400_000);
  afterAll(() => lab?.close());

  async function run(statements: readonly string[]): Promise<void> {
    const client = await db1.connect(PORTS.postgres);
    for (const sql of statements) await client.query(sql);
    await client.end();
  }

  async function consoleOf({ layout }: TestMachine) {
    const machine = await readMachine(layout);
    const admin = pgbouncerConsole(machine);
    onTestFinished(() => admin.close());
    return { machine, admin };
  }

  async function connect(machine: TestMachine, database: string, user: string) {
    const client = new pg.Client({
      ...machine.login(PORTS.pgbouncer),
      user,
      password: 'x',
      database,
    });
    onTestFinished(() => void client.connection.stream.destroy());
    await client.on('error', () => undefined).connect();
    return client;
  }

  /** Waits until each machine has an entry for the database, and can look up the role. */
  async function isKnown(database: string, user: string): Promise<void> {
    for (const one of all()) {
      const { admin } = await consoleOf(one);
      const entry = async () =>
        (await admin.show('DATABASES')).find(({ name }) => name === database);
      await expect
        .poll(async () => Number((await entry())?.max_connections), SOON)
        .toBeGreaterThan(0);
      await expect
        .poll(() => connect(one, 'postgres', user).then((client) => client.end()), SOON)
        .toBeUndefined();
    }
  }

  /** All clients begin together, and each runs several transactions. @returns the errors, each once with its count */
  async function errorsOf(
    clients: readonly (readonly [TestMachine, string, string])[],
    sql: string,
  ) {
    const work = async ([machine, database, user]: (typeof clients)[number]) => {
      const client = await connect(machine, database, user);
      for (let count = 0; count < 3; count++) await client.query(sql);
      await client.end();
    };
    const outcomes = await Promise.all(
      clients.map((one) =>
        work(one).then(
          () => [],
          (error: unknown) => `${one[0].name}: ${error}`,
        ),
      ),
    );
    return [...Map.groupBy(outcomes.flat(), String)].map(
      ([text, { length }]) => `${length} × ${text}`,
    );
  }

  it('keep to the CONNECTION LIMIT of a database and of a role, on all machines together', async () => {
    await run([
      "CREATE ROLE web LOGIN PASSWORD 'x'",
      "CREATE ROLE jobs LOGIN PASSWORD 'x' CONNECTION LIMIT 7",
      'CREATE DATABASE crm',
      'CREATE DATABASE shop CONNECTION LIMIT 6',
    ]);
    await isKnown('shop', 'jobs');
    const pools = [
      ['shop', 'web'],
      ['crm', 'jobs'],
      ['postgres', 'jobs'],
    ] as const;
    const clientsOn = (machine: TestMachine) =>
      pools.flatMap(([database, user]) =>
        Array.from({ length: 6 }, () => [machine, database, user] as const),
      );
    // The first machine takes all that it may, and the others begin while it is busy.
    const first = errorsOf(clientsOn(db1), 'SELECT pg_sleep(1)');
    const busy = "SELECT count(*)::int FROM pg_stat_activity WHERE datname = 'shop'";
    await expect.poll(async () => (await db1.values(busy))[0], SOON).toBeGreaterThanOrEqual(4);
    const others = errorsOf([db2, db3].flatMap(clientsOn), 'SELECT pg_sleep(0.3)');
    expect([...(await first), ...(await others)]).toEqual([]);
  });

  it('spare a machine in renew-pools whose stale passwords are unknown', async () => {
    const client = await connect(db3, 'crm', 'web');
    const backend = async () => (await client.query('SELECT pg_backend_pid() AS pid')).rows[0].pid;
    const before = await backend();
    await db3.stop('serve-machine');
    onTestFinished(() => db3.start('serve-machine'));
    await run(["ALTER ROLE web PASSWORD 'x'"]);
    const outcome = await db1.run('renew-pools', '--dbname', 'crm');
    expect(await backend()).toBe(before);
    expect(outcome).toMatchObject({
      code: 1,
      text: expect.stringContaining(
        'db3: nothing was renewed, because its tenure-machine does not answer',
      ),
    });
  });

  it('serve sixty databases that wake together on each machine', async ({ annotate }) => {
    await run(
      TENANTS.flatMap((name) => [
        `CREATE ROLE ${name} LOGIN PASSWORD 'x'`,
        `CREATE DATABASE ${name}`,
      ]),
    );
    await isKnown('t59', 't59');
    const began = performance.now();
    const clients = all().flatMap((one) => TENANTS.map((name) => [one, name, name] as const));
    expect(await errorsOf(clients, 'SELECT pg_sleep(0.5)')).toEqual([]);
    await annotate(`180 clients were served in ${Math.round(performance.now() - began)} ms`);
    for (const one of all()) {
      const read = await connect(one, 't0_replicas', 't0');
      expect((await read.query('SELECT pg_is_in_recovery() AS standby')).rows).toEqual([
        { standby: true },
      ]);
      const { admin } = await consoleOf(one);
      const lifetime = async () =>
        (await admin.show('CONFIG')).find(({ key }) => key === 'server_lifetime')?.value;
      await expect.poll(lifetime, SOON).toBe('3600');
    }
  });

  it('survive reloads during server logins', needs(NEWER, 'a newer PgBouncer'), async () => {
    // With this lifetime, some pool is always logging in.
    appendFileSync(db2.layout.pgbouncer, 'server_lifetime = 0.2\n');
    const { machine, admin } = await consoleOf(db2);
    const pids = () => processesOf(db2.layout, 'pgbouncer').map(({ pid }) => pid);
    const before = pids();
    let isOver = false;
    const clients = await Promise.all(TENANTS.slice(0, 10).map((name) => connect(db2, name, name)));
    const work = Promise.allSettled(
      clients.map(async (client) => {
        while (!isOver) await client.query('SELECT pg_sleep(0.05)');
      }),
    );
    try {
      for (let count = 0; count < 40; count++) {
        await reloadPgBouncer(machine, admin);
        await clients[count % clients.length]?.query('SELECT 1');
      }
    } finally {
      isOver = true;
    }
    expect((await work).filter(({ status }) => status === 'rejected')).toEqual([]);
    expect(pids()).toEqual(before);
  });
});
