/** `tenure.pools` on the cluster of `init`. db2 has the newer PgBouncer, if there is one. The tests build on each other. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { Socket } from 'node:net';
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
/** Of 100 connections, on three machines. */
const BUDGET = 57;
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

  async function show(machine: TestMachine, what: 'CONFIG' | 'DATABASES' | 'POOLS') {
    const admin = pgbouncerConsole(await readMachine(machine.layout), undefined, 20_000);
    return await admin.show(what).finally(() => admin.close());
  }
  const entryOn = async (machine: TestMachine, name: string) =>
    (await show(machine, 'DATABASES')).find((one) => one.name === name);
  const connectionsOn = async (machine: TestMachine, name: string) =>
    Number((await entryOn(machine, name))?.current_connections);
  const settingOn = async (machine: TestMachine, name: string) =>
    (await show(machine, 'CONFIG')).find(({ key }) => key === name)?.value;

  const findings = async (wanted: string) =>
    (await db1.doctor()).findings.filter(({ id }) => id === wanted);
  const overbooked = () => findings('poolers.overbooked');
  const firstValue = async (client: pg.Client | pg.Pool, sql: string | pg.QueryConfig) =>
    Object.values((await client.query(sql)).rows[0] ?? {})[0];

  /** Closed at the end of the test. */
  async function connect(machine: TestMachine, port: number, database: string, user = 'web') {
    const client = new pg.Client({ ...machine.login(port), user, password: 'x', database });
    onTestFinished(() => void client.connection.stream.destroy());
    await client.on('error', () => undefined).connect();
    return client;
  }

  /** The clients of each pool are spread over the machines, and are always in a transaction or waiting for one. */
  function keepBusy(
    clients: number,
    pools: readonly (readonly [string, string])[],
    machines = all(),
  ) {
    const errors: string[] = [];
    const counts = pools.flatMap(() => Array.from({ length: clients }, () => 0));
    let isOver = false;
    const work = async (at: number): Promise<void> => {
      const [database, user] = pools[at % pools.length] ?? POOLS[0];
      const machine = machines[Math.floor(at / pools.length) % machines.length] ?? db1;
      try {
        const client = await connect(machine, PORTS.pgbouncer, database, user);
        for (; !isOver; counts[at] = (counts[at] ?? 0) + 1)
          await client.query('SELECT pg_sleep(0.5), txid_current()');
      } catch (error) {
        if (!isOver) errors.push(`${machine.name} ${database} ${user}: ${error}`);
      }
    };
    for (const at of counts.keys()) void work(at);
    const stop = (): void => {
      isOver = true;
    };
    onTestFinished(stop);
    return {
      stop,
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

  it('gives one application on one machine nearly all, beside idle clients and unused databases', async () => {
    const unused = Array.from({ length: 18 }, (_, at) => `n${at}`);
    const idle = unused.slice(0, 4);
    for (const name of unused) await db1.values(`CREATE DATABASE ${name}`);
    for (const name of idle) await db1.values(`CREATE ROLE ${name} LOGIN PASSWORD 'x'`);
    // db2 has the newer PgBouncer, which shrinks a pool in another way.
    for (const machine of [db1, db2]) {
      const web = keepBusy(70, POOLS.slice(0, 1), [machine]);
      const active = async () =>
        Number(
          (await show(machine, 'POOLS')).find(
            (one) => one.database === 'shop' && one.user === 'web',
          )?.sv_active,
        );
      await expect.poll(active, SOON).toBeGreaterThan(46);
      for (const role of idle)
        await (await connect(machine, PORTS.pgbouncer, 'shop', role)).query('SELECT 1');
      for (const one of all())
        for (const name of unused)
          await (await connect(one, PORTS.pgbouncer, name)).query('SELECT 1');
      await web.progress();
      await expect.poll(active, SOON).toBeGreaterThan(46);
      const pooled = "SELECT count(*)::int FROM pg_stat_activity WHERE usename ~ '^(web|n.)$'";
      await expect
        .poll(async () => (await db1.values(pooled))[0], SOON)
        .toBeLessThanOrEqual(BUDGET);
      web.stop();
    }
    for (const name of unused) await db1.values(`DROP DATABASE ${name} WITH (FORCE)`);
  });

  it('serves six pools of 50 busy clients beside a migration, and through a switchover', async () => {
    // The first pool takes most connections, and must give them up for the others.
    const first = keepBusy(50, POOLS.slice(0, 1));
    for (const one of all())
      await expect.poll(() => connectionsOn(one, 'shop'), SOON).toBeGreaterThanOrEqual(14);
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
    expect(count).toBeGreaterThan(36);
    expect(count).toBeLessThanOrEqual(BUDGET);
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

  it('keeps pooled and open reads within the lag limit, and brings them back from the primary', async () => {
    const standbys = [db1, db3];
    const writer = await connect(db2, PORTS.primary, 'shop');
    await writer.query('CREATE TABLE orders (id serial)');
    const pooled = await Promise.all(
      [db1, db2].map((one) => connect(one, PORTS.pgbouncer, 'shop_replicas')),
    );
    const onStandby = () =>
      Promise.all(pooled.map((one) => firstValue(one, 'SELECT pg_is_in_recovery()')));
    const openRead = async (isStandby: boolean) => {
      const session = await connect(db1, PORTS.replicas, 'shop');
      expect(await firstValue(session, 'SELECT pg_is_in_recovery()')).toBe(isStandby);
      return () => session.connection.stream.destroyed;
    };
    await expect.poll(onStandby, SOON).toEqual([true, true]);
    const isStaleClosed = await openRead(true);

    for (const one of standbys) await one.values('SELECT pg_wal_replay_pause()');
    await writer.query('INSERT INTO orders DEFAULT VALUES');
    await db1.edit('-s', 'tenure.maximum_lag_on_reads=1s');
    await expect.poll(onStandby, SOON).toEqual([false, false]);
    await expect.poll(isStaleClosed, SOON).toBe(true);
    const isFallbackClosed = await openRead(false);
    for (const client of [...pooled, await connect(db2, PORTS.pgbouncer, 'shop_replicas')]) {
      expect(await firstValue(client, 'SELECT count(*) FROM orders')).toBe('1');
      await expect(client.query('CREATE TABLE accident ()')).rejects.toThrow(
        'read-only transaction',
      );
    }

    for (const one of standbys) await one.values('SELECT pg_wal_replay_resume()');
    await db1.edit('-s', 'tenure.maximum_lag_on_reads=30s');
    await expect.poll(onStandby, SOON).toEqual([true, true]);
    await expect.poll(isFallbackClosed, SOON).toBe(true);
    await writer.query('INSERT INTO orders DEFAULT VALUES');
  });

  it('renews all pools on request, without failing a client', async () => {
    const busy = keepBusy(12, POOLS.slice(0, 1));
    await busy.progress();
    const pids = () =>
      db2.values("SELECT pid FROM pg_stat_activity WHERE usename = 'web' AND datname = 'shop'");
    const before = await pids();
    const text = succeeded(await db1.run('renew-pools', '--dbname', 'shop'));
    expect(text.match(/^db\d: server connections renewed: [1-9]/gm)).toHaveLength(3);
    expect((await pids()).filter((pid) => before.includes(pid))).toEqual([]);
    await busy.progress();
    await (await connect(db3, PORTS.pgbouncer, 'crm')).query('BEGIN');
    expect(await db1.run('renew-pools', '--timeout', '3')).toMatchObject({
      code: 1,
      text: expect.stringMatching(/db3: .*web in crm still has 1 in a transaction/),
    });
    expect((await db1.run('renew-pools', '--dbname', 'shpo')).text).toContain('no database "shpo"');
  });

  it.each([
    [
      "a dump's search_path",
      'crm',
      "SELECT set_config('search_path', '', false)",
      'does not exist',
    ],
    ['a migration', 'wiki', 'ALTER TABLE items ADD COLUMN size int', 'cached plan must not change'],
  ])('renews a pool unasked that %s has spoilt', async (_what, database, change, error) => {
    const client = await connect(db2, PORTS.pgbouncer, database);
    await client.query('CREATE TABLE items AS SELECT 1 AS id');
    // Only the newer PgBouncer supports prepared statements.
    const query = { text: 'SELECT * FROM items', ...(NEWER && { name: 'items' }) };
    const outcome = () => firstValue(client, query).catch(String);
    expect(await outcome()).toBe(1);
    await client.query(change);
    if (NEWER || database === 'crm') expect(await outcome()).toContain(error);
    await expect.poll(outcome, { ...SOON, interval: 100 }).toBe(1);
  });

  it('makes the clients log in again when a password is set to the same text', async () => {
    await db2.values("CREATE ROLE managed LOGIN PASSWORD 'x'");
    await db2.values('CREATE DATABASE managed');
    const pools = [db1, db2].map((one) => {
      const login = { ...one.login(PORTS.pgbouncer), user: 'managed', password: 'x' };
      return new pg.Pool({ ...login, database: 'managed', idleTimeoutMillis: 0 }).on(
        'error',
        () => undefined,
      );
    });
    onTestFinished(async () => void (await Promise.all(pools.map((one) => one.end()))));
    const ask = () => Promise.all(pools.map((one) => firstValue(one, 'SELECT 1').catch(String)));
    await expect.poll(ask, SOON).toEqual([1, 1]);
    // Each machine has seen the clients once it has applied this.
    await db1.edit('-s', 'tenure.pools.databases.managed.size=3');
    await db2.values("ALTER ROLE managed PASSWORD 'x'");
    await expect.poll(() => pools.map((one) => one.totalCount), SOON).toEqual([0, 0]);
    expect(await ask()).toEqual([1, 1]);
    succeeded(await db1.run('renew-pools', '--dbname', 'managed'));
    expect(await ask()).toEqual([1, 1]);
  });

  it("leads from PostgreSQL's view of a session to its client", async () => {
    await db1.edit('-s', 'tenure.log_connections=true');
    const logOf = (name: string) => readFileSync(join(db1.layout.root, `${name}.log`), 'utf8');
    const portOf = ({ connection }: pg.Client) => (connection.stream as Socket).localPort;
    await waitFor("HAProxy's line", DEADLINE_MS, async (seen) => {
      const client = await connect(db1, PORTS.primary, 'shop');
      const from = await firstValue(
        client,
        "SELECT host(inet_client_addr()) || '(' || inet_client_port() || ')'",
      );
      const line = `(${portOf(client)}) on port ${PORTS.primary} reaches ${db2.address} from ${from}`;
      await client.end();
      seen(line);
      return logOf('haproxy').includes(line);
    });
    const pooled = await connect(db1, PORTS.pgbouncer, 'shop');
    expect(await firstValue(pooled, 'SHOW application_name')).toMatch(`:${portOf(pooled)}`);
    expect(logOf('tenure-pgbouncer')).toContain(`:${portOf(pooled)} login attempt`);
    await db1.edit('-s', 'tenure.log_connections=null');
    expect(await settingOn(db1, 'log_connections')).toBe('0');
    expect(await settingOn(db1, 'application_name_add_host')).toBe('0');
  });

  it('tells doctor of a pool that starves, and of reads that a standby refuses', async () => {
    await db2.values("ALTER DATABASE crm SET default_transaction_isolation = 'serializable'");
    for (let count = 0; count < 4; count++) {
      const client = await connect(db2, PORTS.pgbouncer, 'managed');
      const begun = client.query('BEGIN').catch(() => undefined);
      if (count < 3) await begun;
    }
    await expect
      .poll(() => findings('poolers.starved'), SOON)
      .toMatchObject([
        { problem: expect.stringMatching(/db2, clients of web in managed .* its size is 3/) },
      ]);
    const refused = await findings('settings.reads-fail');
    expect(refused).toMatchObject([
      { problem: expect.stringMatching(/database crm.* hot standby/) },
    ]);
    await typeRemedies(refused);
    await expect.poll(() => findings('settings.reads-fail'), SOON).toEqual([]);
  });

  it('warns of pools that overbook the server, as those of an earlier release', async () => {
    await db1.edit('-s', 'tenure.pools=null');
    const clients: pg.Client[] = [];
    for (const one of [db1, db2])
      for (const [database, role] of POOLS)
        clients.push(await connect(one, PORTS.pgbouncer, database, role));
    const warnings = await waitFor('all pools to count', DEADLINE_MS, async (seen) => {
      const found = await overbooked();
      seen(JSON.stringify(found));
      return found[0]?.problem.includes('may open 240') === true && found;
    });
    await typeRemedies(warnings);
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
      await expect.poll(() => entryOn(one, 'wiki'), SOON).toMatchObject({ pool_mode: 'session' });
      // A pool without work may stay below its size.
      for (let sessions = 0; sessions < 4; sessions++)
        await (await connect(one, PORTS.pgbouncer, 'wiki')).query('SELECT 1');
      await expect.poll(() => entryOn(one, 'wiki'), SOON).toMatchObject({ pool_size: '4' });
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
    expect(text).toMatch(/the pools need \d+ server connections, and max_connections leaves 57/);
    for (const one of [db1, db2])
      await (await connect(one, PORTS.pgbouncer, 'shop', 'jobs')).query('BEGIN');
    expect(await overbooked()).toMatchObject([{ problem: expect.stringContaining('leaves 57') }]);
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
