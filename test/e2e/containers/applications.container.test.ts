/**
 * Programs that others wrote use the tutorial's cluster, with backups and PgBouncer, through maintenance and faults.
 * db4 is their server. Each test builds on the previous one.
 */
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { connect as connectTls } from 'node:tls';
import pg from 'pg';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { TLS_REQUEST } from '../../../src/postgres/sql/ssl-request.ts';
import { guarantee, query } from '../../support/lab/index.ts';
import { ApplicationServer, PASSWORD, WebUsers } from './applications.ts';
import {
  IDLE_ROLES,
  NEIGHBOURS,
  Neighbours,
  ReadAges,
  TENANTS,
} from './applications-neighbours.ts';
import {
  eventually,
  joinThrough,
  primaryBehind,
  printStepTimes,
  psql,
  standbys,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import {
  ctl,
  db,
  FULL_BACKUP,
  INIT,
  machines,
  PATIENTLY,
  pooled,
  removeMachines,
  tutorial,
  WITH_BACKUPS,
} from './journey/cluster.ts';
import { type Login, loginAt } from './tutorial.ts';

const STEP_MS = 600_000;
/** Longer than the `ttl` of `init`. */
const OUTAGE_MS = 40_000;
/** The pools' share of 100 connections on three machines, and the age that the manual allows a read. */
const BUDGET = 57;
const OLDEST_READ_SECONDS = 65;
const REDMINE_LOGIN = '-U redmine --dbname redmine';
const ROLES = `CREATE ROLE redmine LOGIN PASSWORD '${PASSWORD}';
  CREATE DATABASE redmine OWNER redmine;
  CREATE ROLE queue LOGIN PASSWORD '${PASSWORD}';
  CREATE DATABASE queue OWNER queue;
  CREATE ROLE feed LOGIN REPLICATION PASSWORD '${PASSWORD}';`;

let server: ApplicationServer;
let users: WebUsers;
let neighbours: Neighbours;

const printed = (options: string): Promise<string> =>
  db(3).run(`sudo tenurectl connection ${options} 2> /dev/null`);

/** db3 is never turned off. */
async function values(database: string, sql: string): Promise<unknown[]> {
  const rows = await query({ ...(await loginAt(db(3))), database }, sql);
  return rows.map((row) => Object.values(row)[0]);
}

function lacking(wanted: readonly number[], present: readonly unknown[]): number[] {
  const found = new Set(present.map(Number));
  return wanted.filter((one) => !found.has(one));
}

async function expectEveryIssue(): Promise<void> {
  await users.create(4);
  const created = [...users.created];
  const stored = await values('redmine', 'SELECT substr(subject, 7) FROM issues');
  await guarantee('lost commit', async () => {
    expect(lacking(created, stored)).toEqual([]);
    const uncaptured = async () => lacking(created, await server.capturedIssues());
    await expect.poll(uncaptured, PATIENTLY).toEqual([]);
  });
}

/** A job whose worker lost its connection stays locked, and graphile-worker runs it again after four hours. */
async function expectEveryJob(): Promise<void> {
  const before = (await server.queuedJobs()).at(-1) ?? 0;
  const newest = async () => Math.max(...(await server.finishedJobs()));
  await expect.poll(newest, PATIENTLY).toBeGreaterThan(before);
  const queued = await server.queuedJobs();
  const locked =
    "SELECT payload->>'id' FROM graphile_worker._private_jobs WHERE locked_by IS NOT NULL";
  const missing = async () =>
    lacking(queued, [...(await values('queue', locked)), ...(await server.finishedJobs())]);
  await guarantee('lost commit', () => expect.poll(missing, PATIENTLY).toEqual([]));
}

async function expectNothingMissing(): Promise<void> {
  await expectEveryIssue();
  await expectEveryJob();
}

/** Until both standbys confirm commits, and `doctor` finds their copies of the slot usable. */
async function isWhole(): Promise<void> {
  await expect.poll(() => standbys(db(3)), PATIENTLY).toHaveLength(2);
  const mark = `SELECT NOT pg_is_in_recovery() OR EXISTS (SELECT FROM pg_replication_slots WHERE synced AND NOT temporary)`;
  for (const number of [1, 2, 3])
    await expect.poll(() => psql(db(number), mark), PATIENTLY).toBe('t');
}

/** As libpq 17 does it, where HAProxy cannot read the request. */
async function cancelInsideTls({ host, port, ssl }: Login, session: pg.Client): Promise<void> {
  const { processID, secretKey } = session as unknown as { processID: number; secretKey: number };
  const socket = connectTcp({ host, port });
  socket.write(TLS_REQUEST);
  await once(socket, 'data');
  const request = Buffer.alloc(16);
  for (const [index, word] of [16, 80877102, processID, secretKey].entries())
    request.writeInt32BE(word, 4 * index);
  const secure = connectTls({ ...ssl, socket }).on('error', () => undefined);
  secure.resume().write(request);
  await new Promise((resolve) => secure.on('close', resolve));
}

/**
 * 17.12 gives each new column an option that 18.6 does not know. While Debian has no later 18,
 * the checks must refuse the upgrade, and the test then deletes those options.
 */
async function standInForLatestMinorRelease(): Promise<void> {
  const knows = await db(3).type('grep -q pg_attver /usr/lib/postgresql/18/bin/postgres');
  if (knows.code === 0) return;
  await expect(ctl(3, 'upgrade --to 18 --dry-run')).rejects.toThrow(/option pg_attver.* minor/);
  for (const database of ['redmine', 'queue'])
    await values(database, 'UPDATE pg_attribute SET attoptions = NULL WHERE attrelid >= 16384');
}

beforeAll(async () => {
  await machines.boot(4);
  const members = [db(1), db(2), db(3)];
  await tutorial.install(members);
  await db(4).run('sudo systemctl stop postgresql etcd haproxy pgbouncer');
  await db(1).run('sudo chown postgres /mnt/backups');
  await ctl(1, `${INIT} ${WITH_BACKUPS} --postgres-version 17`);
  for (const number of [2, 3]) await joinThrough(db(1), db(number));
  await psql(db(1), ROLES);
  server = new ApplicationServer(db(4));
  const addresses = members.map(({ address }) => address);
  await server.prepare(await db(1).run('cat /etc/tenure/tls/ca.crt'), addresses);
}, STEP_MS);

afterAll(async () => {
  await users?.stop();
  neighbours?.end();
  await removeMachines();
}, STEP_MS);

describe('Redmine, graphile-worker and pg_recvlogical', { timeout: STEP_MS }, () => {
  printStepTimes();
  stopAtFirstFailure(machines, tutorial);
  beforeEach(() => users?.reset());
  afterEach(async ({ task }) => {
    if (task.result?.state === 'fail') process.stderr.write(`${await server.log()}\n`);
    if (task.result?.state === 'skip' || users === undefined) return;
    const slowest = (users.slowestMs / 1000).toFixed(1);
    process.stdout.write(`Failed web requests: ${users.failures.length}; slowest: ${slowest} s\n`);
  });

  it('start with the printed settings', async () => {
    const redmine = `--driver rails ${REDMINE_LOGIN}`;
    await server.migrateRedmine(await printed(`${redmine} --long-statements`));
    await server.startRedmine(await printed(`${redmine} --pgbouncer`));

    await ctl(1, 'edit-config --force -p output_plugin_libraries=pgoutput,wal2json');
    await server.startConsumer(await printed('--driver libpq -U feed --dbname redmine'));

    await ctl(1, "edit-config --force -s 'tenure.dns_names=[db.example.com]'");
    await server.startQueue(await printed('--driver node-postgres -U queue --dbname queue'));

    users = new WebUsers(db(4));
    await expectNothingMissing();
    await eventually(db(1), 'sudo tenurectl backup list', FULL_BACKUP);
  });

  it('can read from both standbys through PgBouncer, and cancel a statement inside TLS', async () => {
    await isWhole();
    const login = { ...(await loginAt(db(3))), port: 6432, database: 'redmine_replicas' };
    const sessions = [1, 2, 3, 4].map(() => new pg.Client({ ...login, user: 'postgres' }));
    await Promise.all(sessions.map((one) => one.on('error', () => undefined).connect()));
    const results = sessions.map((one) => one.query('SELECT pg_sleep(100)').catch(String));
    const sleeping =
      "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND application_name <> 'Tenure'";
    const counts = () => Promise.all([2, 3].map((one) => psql(db(one), sleeping).then(Number)));
    await expect.poll(async () => (await counts()).reduce((a, b) => a + b), PATIENTLY).toBe(4);
    expect(await counts()).not.toContain(0);
    for (const session of sessions) await cancelInsideTls(login, session);
    for (const result of results) expect(await result).toContain('due to user request');
    await Promise.all(sessions.map((one) => one.end()));
  });

  it('share the server with fifty databases, idle clients of other roles and a busy batch job', async () => {
    await psql(db(1), NEIGHBOURS);
    neighbours = new Neighbours(await loginAt(db(1)));
    for (const role of IDLE_ROLES) await neighbours.idle(role, 'redmine');
    for (const name of TENANTS) await neighbours.idle('analyst1', name);
    const batch: pg.Client[] = [];
    while (batch.length < 70) batch.push(await neighbours.connect('batch', 'postgres'));
    const count = async (where: string) =>
      Number(await psql(db(1), `SELECT count(*) FROM pg_stat_activity WHERE ${where}`));
    await neighbours.repeat(
      batch,
      (client) => client.query('SELECT pg_sleep(0.5)'),
      async () => {
        await expect.poll(() => count("usename = 'batch'"), PATIENTLY).toBeGreaterThanOrEqual(50);
        await users.create(4);
        const inPools = "usename ~ '^(batch|redmine|analyst.)$'";
        await expect.poll(() => count(inPools), PATIENTLY).toBeLessThanOrEqual(BUDGET);
      },
    );
    expect([...neighbours.failures, ...users.failures]).toEqual([]);
  });

  it('go through a nightly dump and a migration, which fail no web request', async () => {
    const contents = await server.dump(await printed(`--driver pg_dump ${REDMINE_LOGIN}`));
    expect(contents).toContain('TABLE DATA public issues');
    const migrating = await printed(`--driver libpq --long-statements ${REDMINE_LOGIN}`);
    await server.runSql(migrating, 'ALTER TABLE issues ADD COLUMN shipped_on date');
    expect(await ctl(3, 'renew-pools --dbname redmine')).toMatch(/db1: .* renewed: [1-9]/);
    await expectNothingMissing();
    expect(users.failures).toEqual([]);
  });

  it('recover by themselves from a dump through PgBouncer', async () => {
    await server.dump(await printed(`--driver libpq --pgbouncer ${REDMINE_LOGIN}`));
    await users.create(6);
  });

  it('read nothing older than the manual says while a standby falls behind', async () => {
    const ages = new ReadAges(await loginAt(db(1)));
    await ages.prepare();
    const writer = await neighbours.connect('queue', 'queue');
    const readers: pg.Client[] = [];
    while (readers.length < 4) readers.push(await neighbours.connect('queue', 'queue_replicas'));
    const answeredBy = async (...numbers: number[]) => {
      const servers = () => [...ages.servers].filter((one) => ages.servers.delete(one)).toSorted();
      const wanted = numbers.map((number) => db(number).address);
      await expect.poll(servers, { ...PATIENTLY, interval: 2000 }).toEqual(wanted);
    };
    await neighbours.repeat(
      [writer, ...readers],
      (client) => (client === writer ? ages.beat(client) : ages.read(client)),
      async () => {
        await answeredBy(2, 3);
        await psql(db(2), 'SELECT pg_wal_replay_pause()');
        await answeredBy(3);
        process.stdout.write(`Oldest read: ${ages.oldestSeconds.toFixed(1)} s\n`);
        await psql(db(2), 'SELECT pg_wal_replay_resume()');
        await answeredBy(2, 3);
      },
    );
    expect(ages.oldestSeconds).toBeGreaterThan(20);
    expect(ages.oldestSeconds).toBeLessThan(OLDEST_READ_SECONDS);
    expect([...neighbours.failures, ...users.failures]).toEqual([]);
  });

  it('log in again after their password is set to the same text', async () => {
    await psql(db(1), `ALTER ROLE redmine PASSWORD '${PASSWORD}'`);
    await users.create(10);
    await isWhole();
  });

  it('go through a switchover, which fails no web request', async () => {
    const output = await ctl(3, 'switchover --force --candidate db2');
    expect(output).not.toMatch(/loses|lacks/);
    expect(await primaryBehind(db(3))).toBe(db(2).address);
    await expectNothingMissing();
    expect(users.failures).toEqual([]);
  });

  it('go through a rolling restart, which fails no web request', async () => {
    await isWhole();
    await ctl(3, 'edit-config --force -p shared_buffers=256MB');
    const output = await ctl(3, 'restart --rolling --pending --force');
    expect(output).toContain('Switch over');
    expect(output).not.toMatch(/loses|lacks/);
    expect(await values('postgres', 'SHOW shared_buffers')).toEqual(['256MB']);
    await expectNothingMissing();
    expect(users.failures).toEqual([]);
  });

  it('go through the power loss of the primary, whose machine is the first in their settings', async () => {
    await isWhole();
    if ((await primaryBehind(db(3))) !== db(1).address)
      await ctl(3, 'switchover --force --candidate db1');
    await isWhole();
    await expectNothingMissing();
    await db(1).cutPower();
    await expectNothingMissing();
    await db(1).powerOn();
  });

  it('leave the first machine when it is cut off from the others, but not from them', async () => {
    await isWhole();
    const routes = (verb: string) =>
      Promise.all(
        [2, 3].map((one) => db(1).run(`sudo ip route ${verb} blackhole ${db(one).address}`)),
      );
    const clients = `sudo ss -Htn state established 'sport = :6432' dst ${db(4).address}`;
    await eventually(db(1), 'sudo ss -Hltn', /:6432/);
    // Only a new process begins with the first address again.
    await db(4).run('sudo systemctl restart app-redmine');
    await users.create(4);
    await eventually(db(1), clients, /6432/);
    users.reset();
    await routes('add');
    await expectEveryIssue();
    await routes('delete');
    await expect.poll(() => pooled(db(1)).catch(String), PATIENTLY).toBe('42');
    await expectNothingMissing();
  });

  it('do not notice an outage of etcd', async () => {
    await isWhole();
    users.reset();
    const started = () => values('postgres', 'SELECT pg_postmaster_start_time()');
    const before = await started();
    const signal = (name: string) =>
      Promise.all([1, 2].map((one) => db(one).run(`sudo systemctl kill -s ${name} tenure-etcd`)));
    await signal('STOP');
    const ends = performance.now() + OUTAGE_MS;
    while (performance.now() < ends) await users.create(2);
    await expectNothingMissing();
    await signal('CONT');
    await eventually(db(3), 'sudo tenurectl list', /Leader +\| running/);
    await expectNothingMissing();
    expect(await started()).toEqual(before);
    expect(users.failures).toEqual([]);
  });

  it('go through a major upgrade, with the same slot', async () => {
    await isWhole();
    // Each database would lengthen the upgrade by seconds.
    for (const name of TENANTS)
      await values('postgres', `DROP DATABASE IF EXISTS ${name} WITH (FORCE)`);
    await standInForLatestMinorRelease();
    await ctl(3, 'upgrade --to 18 --force');
    expect(await values('postgres', 'SHOW server_version_num')).toEqual([
      expect.stringMatching(/^18/),
    ]);
    await expectNothingMissing();
    await ctl(3, 'upgrade --finish --force');
    await isWhole();
    await eventually(db(3), 'sudo tenurectl doctor', /^The cluster would survive.* 0 errors/s);
  });
});
