/** `tenure.pools` on the cluster of `init`. db2 has the newer PgBouncer, if there is one. The tests build on each other. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { pgbouncerConsole } from '../../../src/machines/pgbouncer/connection.ts';
import { readMachine } from '../../../src/machines/settings.ts';
import { typeRemedies } from '../../health/doctor-on.ts';
import { Lab, waitFor } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { found, PORTS, siteIn, succeeded, TestMachine } from '../site.ts';

const NEWER = process.env.TENURE_LAB_NEWER_PGBOUNCER_DIR;
const DEADLINE_MS = 90_000;
const SOON = { timeout: DEADLINE_MS, interval: 500 };
const POOLS = [
  ['shop', 'web'],
  ['shop', 'jobs'],
  ['crm', 'web'],
  ['crm', 'jobs'],
  ['wiki', 'web'],
  ['the blog', 'web'],
] as const;

describe('the pools of a cluster', { timeout: 240_000 }, () => {
  let lab: Lab;
  let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  let token: string;
  const all = (): TestMachine[] => [db1, db2, db3];

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
    if (NEWER)
      db2 = new TestMachine(lab, 'db2', db2.address, { PATH: `${NEWER}:${process.env.PATH}` });
    token = await found([db1, db2], '--pgbouncer');
    for (const role of ['web', 'jobs']) await db1.values(`CREATE ROLE ${role} LOGIN PASSWORD 'x'`);
    for (const name of new Set(POOLS.map(([database]) => database)))
      await db1.values(`CREATE DATABASE "${name}" OWNER web`);
  }, 400_000);
  afterAll(() => lab?.close());

  async function show(machine: TestMachine, what: string) {
    const admin = pgbouncerConsole(await readMachine(machine.layout));
    return await admin.query(`SHOW ${what}`, 20_000).finally(() => admin.close());
  }
  const entryOn = async (machine: TestMachine, name: string) =>
    (await show(machine, 'DATABASES')).find((one) => one.name === name);
  const settingOn = async (machine: TestMachine, name: string) =>
    (await show(machine, 'CONFIG')).find(({ key }) => key === name)?.value;

  const overbooked = async () =>
    (await db1.doctor()).findings.filter(({ id }) => id === 'poolers.overbooked');

  /** Closed at the end of the test. */
  async function connect(machine: TestMachine, port: number, database: string, user = 'web') {
    const client = new pg.Client({ ...machine.login(port), user, password: 'x', database });
    onTestFinished(() => void client.connection.stream.destroy());
    await client.on('error', () => undefined).connect();
    return client;
  }

  /** The clients of each pool are spread over the machines, and are always in a transaction or waiting for one. */
  function keepBusy(clients: number, pools: readonly (readonly [string, string])[]) {
    const errors: string[] = [];
    const counts = pools.flatMap(() => Array.from({ length: clients }, () => 0));
    let isOver = false;
    const work = async (at: number): Promise<void> => {
      const [database, user] = pools[at % pools.length] ?? POOLS[0];
      const machine = all()[Math.floor(at / pools.length) % 3] ?? db1;
      try {
        const client = await connect(machine, PORTS.pgbouncer, database, user);
        for (; !isOver; counts[at] = (counts[at] ?? 0) + 1)
          await client.query('SELECT pg_sleep(0.5), txid_current()');
      } catch (error) {
        if (!isOver) errors.push(`${machine.name} ${database} ${user}: ${error}`);
      }
    };
    for (const at of counts.keys()) void work(at);
    onTestFinished(() => {
      isOver = true;
    });
    return {
      errors,
      /** Waits until every client has committed twice more. */
      async progress(): Promise<void> {
        const before = [...counts];
        await waitFor('every client to commit', DEADLINE_MS, (seen) => {
          const behind = counts.filter((count, at) => count < (before[at] ?? 0) + 2);
          seen(`${behind.length} have not`);
          return errors.length > 0 || behind.length === 0;
        });
        expect(errors).toEqual([]);
      },
    };
  }

  it('refuses a bad setting with one error, and changes nothing', async () => {
    const before = await db1.ctl('show-config');
    const bad = ['-s', 'tenure.pools.size=9', '-s', 'tenure.pools.databases.shop.size=many'];
    const { code, text } = await db1.ctl('edit-config', '--force', ...bad);
    expect(code).toBe(1);
    expect(text.match(/^Error.*/gm)).toEqual([
      expect.stringMatching(/tenure\.pools\.databases\.shop\.size: found "many", allowed: a whole/),
    ]);
    expect(await db1.ctl('show-config')).toEqual(before);
  });

  it('gives its settings to a machine that joins later', async () => {
    expect(await db1.edit('-s', 'tenure.pools.max_clients=700')).toContain('Applied on db1, db2');
    expect(await settingOn(db2, 'max_client_conn')).toBe('700');
    await db1.admit(token, db3);
    await expect.poll(() => settingOn(db3, 'max_client_conn'), SOON).toBe('700');
  });

  it('serves six pools of 50 busy clients beside a migration, and through a switchover', async () => {
    // The first pool takes most connections, and must give them up for the others.
    const first = keepBusy(50, POOLS.slice(0, 1));
    for (const one of all())
      await expect
        .poll(() => entryOn(one, 'shop'), SOON)
        .toMatchObject({ current_connections: '16' });
    const others = keepBusy(50, POOLS.slice(1));
    const progress = () => Promise.all([first.progress(), others.progress()]);
    await progress();
    // A fifth of max_connections.
    for (let count = 0; count < 20; count++) {
      const migration = await connect(db2, PORTS.primary, 'shop');
      await migration.query(`CREATE TABLE migration_${count} (id int)`);
    }
    await progress();
    succeeded(await db1.ctl('switchover', '--candidate', 'db2', '--force'));
    await progress();
    for (const { address } of all())
      expect(readFileSync(join(db1.layout.root, 'tenure.log'), 'utf8')).toMatch(
        new RegExp(`paused .*shop.* on pooler ${address}:`),
      );
    const pooled = "SELECT count(*)::int FROM pg_stat_activity WHERE usename IN ('web', 'jobs')";
    const [count] = await db2.values(pooled);
    expect(count).toBeGreaterThan(40);
    expect(count).toBeLessThanOrEqual(60);
  });

  it("leads a database's read route to a standby", async () => {
    const ask = async (machine: TestMachine, name: string) => {
      const client = await connect(machine, PORTS.pgbouncer, name);
      const sql = 'SELECT current_database() AS name, pg_is_in_recovery() AS standby';
      return (await client.query(sql)).rows;
    };
    for (const one of all())
      for (const name of ['shop', 'crm'])
        await expect
          .poll(() => ask(one, `${name}_replicas`), SOON)
          .toEqual([{ name, standby: true }]);
    const options = ['--driver', 'libpq', '--dbname', 'shop', '--pgbouncer', '--replicas'];
    expect((await db1.run('connection', ...options)).text).toContain(
      `:${PORTS.pgbouncer}/shop_replicas?`,
    );
  });

  it('warns of pools that overbook the server, as those of an earlier release', async () => {
    await db1.edit('-s', 'tenure.pools=null');
    const clients: pg.Client[] = [];
    for (const one of [db1, db2])
      for (const [database, role] of POOLS)
        clients.push(await connect(one, PORTS.pgbouncer, database, role));
    const findings = await waitFor('all pools to count', DEADLINE_MS, async (seen) => {
      const found = await overbooked();
      seen(JSON.stringify(found));
      return found[0]?.problem.includes('may open 240') === true && found;
    });
    await typeRemedies(findings);
    await expect.poll(overbooked, SOON).toEqual([]);
    expect(Number((await entryOn(db1, 'shop'))?.max_connections)).toBeGreaterThan(0);
    for (const client of clients) await client.query('SELECT 1');
  });

  it("applies a database's and a role's settings, also after a machine was off, and keeps the operator's", async () => {
    const ini = readFileSync(db3.layout.pgbouncer, 'utf8');
    await db3.powerOff();
    const edited = `${ini}max_client_conn = 333\n`;
    writeFileSync(db3.layout.pgbouncer, edited);
    // PgBouncer cannot start without it.
    rmSync(db3.layout.pgbouncerPools);
    const settings =
      'max_clients=800 databases.wiki.mode=session databases.wiki.size=4 roles.jobs.mode=statement';
    const args = settings.split(' ').flatMap((one) => ['-s', `tenure.pools.${one}`]);
    expect(await db1.edit(...args)).toContain('Applied on db1, db2');
    await db3.powerOn();
    for (const one of all()) {
      await expect
        .poll(() => entryOn(one, 'wiki'), SOON)
        .toMatchObject({ pool_mode: 'session', pool_size: '4' });
      const jobs = await connect(one, PORTS.pgbouncer, 'shop', 'jobs');
      await expect(jobs.query('BEGIN')).rejects.toThrow('statement pooling mode');
    }
    const limits = await Promise.all(all().map((one) => settingOn(one, 'max_client_conn')));
    expect(limits).toEqual(['800', '800', '333']);
    expect(readFileSync(db3.layout.pgbouncer, 'utf8')).toBe(edited);

    expect(await db1.edit('-s', 'tenure.pools.roles.jbos.size=2')).toContain(
      'tenure.pools.roles.jbos has no effect: there is no such role yet',
    );
    const text = await db1.edit(
      '-s',
      'tenure.pools.roles=null',
      '-s',
      'tenure.pools.databases.crm.size=90',
    );
    expect(text).toMatch(
      /the pools need \d+ server connections on each machine, and max_connections leaves 20/,
    );
    for (const one of [db1, db2])
      await (await connect(one, PORTS.pgbouncer, 'shop', 'jobs')).query('BEGIN');
    expect(await overbooked()).toMatchObject([{ problem: expect.stringContaining('leaves 20') }]);
  });

  it("limits a database's and a role's clients", needs(NEWER, 'a newer PgBouncer'), async () => {
    const settings = [
      'databases.wiki.max_clients=1',
      'roles.jobs.max_clients=1',
      'roles.jobs.size=2',
    ];
    await db1.edit(...settings.flatMap((one) => ['-s', `tenure.pools.${one}`]));
    for (const [database, role] of [
      ['wiki', 'web'],
      ['crm', 'jobs'],
    ] as const) {
      await connect(db2, PORTS.pgbouncer, database, role);
      await expect(connect(db2, PORTS.pgbouncer, database, role)).rejects.toThrow(
        'client connections exceeded',
      );
    }
  });
});
