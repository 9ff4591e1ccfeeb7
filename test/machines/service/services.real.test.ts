/** Two database machines and a witness: join's checks, PgBouncer's switch, renewals and leave. The tests build on each other. */
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { isReachable } from '../../../src/base/net/accepts.ts';
import { machineServices } from '../../../src/machines/services-client.ts';
import { readMachine } from '../../../src/machines/settings.ts';
import { findProgram } from '../../../src/machines/system/programs.ts';
import { binDir, connect, guarantee, Lab, SteadyWriter } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';

const SOON = { timeout: 60_000, interval: 500 };
const ROLLING = ['restart', '--rolling', '--force', '--timeout', '90'];
const LEAVE = ['leave', '--force', '--timeout', '60'];
const COPIED = ['haproxy', 'pgbouncer', 'etcd'];

describe('the services of three machines', { timeout: 400_000 }, () => {
  let lab: Lab;
  let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  let token: string;
  let writer: SteadyWriter | undefined;

  const set = (pair: string) => db1.edit('-s', pair);
  const ownDataDir = () => join(db2.layout.root, 'disk/data');

  /** Replaces a program as a package manager does. */
  function install(name: string): void {
    const path = join(lab.path('bin'), name);
    copyFileSync(findProgram(name) ?? name, `${path}.new`);
    renameSync(`${path}.new`, path);
  }

  async function instances(): Promise<Map<string, string>> {
    const machines = await machineServices(await readMachine(db1.layout)).list();
    return new Map(
      machines.flatMap(({ name, services }) =>
        services.map((one) => [`${name} ${one.service}`, one.instance] as const),
      ),
    );
  }

  /** The services that a rolling restart replaces. */
  async function renewedBy(...args: string[]): Promise<string> {
    const before = await instances();
    succeeded(await db1.ctl(...ROLLING, ...args));
    return [...(await instances())]
      .flatMap(([key, id]) => (before.get(key) === id ? [] : key))
      .join(', ');
  }

  beforeAll(async () => {
    lab = Lab.open();
    for (const name of COPIED) install(name);
    vi.stubEnv('PATH', `${lab.path('bin')}:${process.env.PATH}`);
    const machine = siteIn(lab);
    [db1, db2, witness] = [machine('db1'), machine('db2'), machine('w')];
    await db1.setUp(...INIT);
    token = await db1.newToken('--uses', '3');
  }, 300_000);
  afterAll(async () => {
    vi.unstubAllEnvs();
    await writer?.stop();
    await lab.close();
  });

  it('join names everything that a machine lacks', async () => {
    // The machines share one host, so the catalogs are made to name what it does not have.
    await db1.values('CREATE DATABASE app');
    await db1.values(`CREATE TABLESPACE fast LOCATION '${lab.path('fast')}'`);
    const app = await connect({ ...db1.login(PORTS.postgres), database: 'app' });
    await app.query(`CREATE EXTENSION hstore; CREATE EXTENSION citext;
      CREATE COLLATION used (locale = 'C'); CREATE COLLATION unused (locale = 'C');
      CREATE TABLE t (a text COLLATE used, b text COLLATE "und-x-icu");
      UPDATE pg_extension SET extname = 'pg_absent' WHERE extname = 'citext';
      UPDATE pg_collation SET collcollate = 'xx_' || collname WHERE collname IN ('used', 'unused');
      CREATE ROLE audited; ALTER ROLE audited SET session_preload_libraries = auto_explain, no_library`);
    await app.end();
    const { text } = await db2.run('join', db1.contact, '--token', token, ...db2.identity);
    expect(text.trim().split('\n')).toEqual([
      expect.stringMatching(
        /extension pg_absent \(in app\).*apt install postgresql-\d+-pg-absent$/,
      ),
      expect.stringContaining('library no_library'),
      expect.stringContaining('locale xx_used is not installed: apt install locales-all'),
      expect.stringContaining('empty for the tablespace fast'),
      'Error: 4 problems found; nothing was changed',
    ]);
    for (const object of ['DATABASE app', 'TABLESPACE fast', 'ROLE audited'])
      await db1.values(`DROP ${object}`);
  });

  it('turns PgBouncer on, also for a machine that joins later', async () => {
    // Like an adopted server's, these rules do not admit PgBouncer's role.
    const users = `${db1.login(PORTS.postgres).user},rewinder,replicator`;
    const rules = [
      'local all all peer',
      'local replication replicator scram-sha-256',
      `hostssl all,replication ${users} all scram-sha-256`,
    ];
    await set(`postgresql.pg_hba=${JSON.stringify(rules)}`);
    expect(await set('tenure.pgbouncer=true')).not.toContain('cannot');
    await expect.poll(() => db1.values('SELECT 1', PORTS.pgbouncer), SOON).toEqual([1]);
    await db2.join(db1, token, '--data-dir', ownDataDir());
    expect(await db2.values('SELECT 1', PORTS.pgbouncer)).toEqual([1]);
    expect(await db2.values('SHOW data_directory')).toEqual([ownDataDir()]);
    expect(readFileSync(db1.layout.tenure, 'utf8')).toContain(`${db2.address}:${PORTS.pgbouncer}`);
  });

  it('turns it off and on again, and keeps an edit', async () => {
    const { pgbouncer, tenure } = db2.layout;
    writeFileSync(pgbouncer, `${readFileSync(pgbouncer, 'utf8')}default_pool_size = 7\n`);
    await set('tenure.pgbouncer=false');
    for (const { address } of [db1, db2])
      await expect.poll(() => isReachable(address, PORTS.pgbouncer), SOON).toBe(false);
    expect(readFileSync(tenure, 'utf8')).not.toContain('poolers:');
    await set('tenure.pgbouncer=true');
    for (const one of [db1, db2])
      await expect.poll(() => one.values('SELECT 1', PORTS.pgbouncer), SOON).toEqual([1]);
    expect(readFileSync(pgbouncer, 'utf8')).toContain('size = 7');
  });

  it('stops no service that would not start again', async () => {
    const good = readFileSync(db2.layout.haproxy, 'utf8');
    writeFileSync(db2.layout.haproxy, `${good}nonsense\n`);
    const { text } = await db1.ctl(...ROLLING);
    writeFileSync(db2.layout.haproxy, good);
    expect(text).toMatch(/HAProxy on db2: it would not start again.*Nothing was changed/s);
  });

  it("renews only replaced programs with --pending, also etcd's only voter", async () => {
    writer = await SteadyWriter.start({ ...db2.login(PORTS.primary), everyMs: 100 });
    const started = await db1.values('SELECT pg_postmaster_start_time()');
    for (const name of COPIED) install(name);
    expect((await db1.ctl('doctor')).text).toMatch(
      /services.outdated on db2\n.*etcd \(replaced: etcd\), HAProxy .*PgBouncer/,
    );
    expect(await renewedBy('--pending')).toBe(
      'db1 etcd, db1 haproxy, db1 pgbouncer, db2 etcd, db2 haproxy, db2 pgbouncer',
    );
    expect(await db2.values('SELECT pg_postmaster_start_time()', PORTS.pgbouncer)).toEqual(started);
    expect((await db1.ctl('doctor')).text).toMatch(/Passed.*services/);
  });

  it("renews all without it, with one switchover and no error for PgBouncer's clients", async () => {
    await witness.join(db1, token, '--witness');
    const pooled = await db2.connect(PORTS.pgbouncer);
    expect(await renewedBy()).toBe(
      'db1 machine, db1 etcd, db1 haproxy, db1 daemon, db2 machine, db2 etcd, db2 haproxy, db2 daemon, w machine, w etcd',
    );
    const { rows } = await pooled.query(
      'SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)::int AS timeline',
    );
    await pooled.end();
    expect(rows).toEqual([{ timeline: 2 }]);
    expect([db1, db2, witness].map((one) => one.logs()).join()).toContain(
      "moved etcd's leadership",
    );
    await writer?.acknowledges(3);
    await writer?.stop();
    const client = await connect(db2.login(PORTS.primary));
    const missing = await writer?.missing(client).finally(() => client.end());
    await guarantee('lost commit', () => expect(missing).toEqual([]));
  });

  it("keeps etcd's quorum while a voter is down", async () => {
    await witness.stop('tenure-etcd');
    expect((await db1.ctl(...ROLLING, '--dry-run')).text).toContain(
      'etcd on db2 is left out: etcd would lose its quorum',
    );
    await witness.start('tenure-etcd');
    await expect.poll(async () => (await db1.etcdRoles()).w, SOON).toMatch(/^(voter|leader)$/);
  });

  it('lets a standby leave and join again, but not the leader', async () => {
    expect((await db2.run('leave', '--force')).text).toContain('db2 is the leader');
    expect(succeeded(await db1.run(...LEAVE))).toContain('db1 is out of service');
    expect(succeeded(await db2.ctl('list'))).not.toContain('db1');
    await db1.stopped();
    expect(Object.keys(await db2.etcdRoles())).toEqual(['db2', 'w']);
    expect(await db1.join(db2, await db2.newToken())).toContain('db1 is a streaming standby');
    const { databases } = db1.layout;
    expect(
      readdirSync(databases).filter((one) => existsSync(join(databases, one, 'PG_VERSION'))),
    ).toEqual(['shop', expect.stringMatching(/^shop\.aside-/)]);
  });

  it('warns before the last standby goes, and lets a removed machine and the only voter leave', async () => {
    const warning = 'the primary has the only current copy afterwards';
    const plan = (await db1.run('leave', '--dry-run')).text;
    for (const part of ['continues without db1', warning]) expect.soft(plan).toContain(part);
    const text = succeeded(await db2.run('member', 'remove', 'db1', '--force'));
    expect.soft(text).toContain(warning);
    expect
      .soft(text)
      .toMatch(/Success: no running machine uses db1\n.*primary now has no standby/s);
    expect.soft(text).not.toContain('still runs');
    expect.soft(succeeded(await db1.run(...LEAVE))).toContain('db1 is no longer a machine');
    succeeded(await witness.run(...LEAVE));
    for (const one of [db1, witness]) await one.stopped();
    expect(await db2.etcdRoles()).toEqual({ db2: 'leader' });
  });

  it('lets the last machine leave in a pause, and its data start as printed', async () => {
    await db2.values('CREATE TABLE kept AS SELECT 42 AS n');
    const login = db2.login(PORTS.postgres);
    succeeded(await db2.ctl('pause', '--wait'));
    const text = succeeded(await db2.run('leave', '--force'));
    expect(text).toContain('Cluster shop ends');
    await db2.stopped();
    for (const command of text.match(/(?<=sudo -u \S+ ).*/g) ?? [])
      await run(['sh', '-c', command]);
    const client = await connect(login);
    const { rows } = await client
      .query('UPDATE kept SET n = n + 1 RETURNING n')
      .finally(() => client.end());
    expect(rows).toEqual([{ n: 43 }]);
    const again = [...INIT, '--data-dir', ownDataDir()];
    expect((await db2.run(...again, ...db2.identity)).text).toContain('runs on the former data');
    await run([join(binDir(), 'pg_ctl'), '-D', ownDataDir(), 'stop']);
    expect(await db2.setUp(...again)).toContain('db2 is the primary');
  });

  it('lets a machine leave without etcd', async () => {
    await db2.stop('tenure-etcd');
    expect(succeeded(await db2.run('leave', '--force'))).toMatch(
      /cannot reach its cluster.*out of service/s,
    );
    await db2.stopped();
  });
});
