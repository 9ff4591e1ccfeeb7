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
  removeMachines,
  tutorial,
  WITH_BACKUPS,
} from './journey/cluster.ts';
import { type Login, loginAt } from './tutorial.ts';

const STEP_MS = 600_000;
/** Longer than the `ttl` of `init`. */
const OUTAGE_MS = 40_000;
const ROLES = `CREATE ROLE redmine LOGIN PASSWORD '${PASSWORD}';
  CREATE DATABASE redmine OWNER redmine;
  CREATE ROLE queue LOGIN PASSWORD '${PASSWORD}';
  CREATE DATABASE queue OWNER queue;
  CREATE ROLE feed LOGIN REPLICATION PASSWORD '${PASSWORD}';`;

let server: ApplicationServer;
let users: WebUsers;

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
  const mark = `SELECT NOT pg_is_in_recovery() OR pg_read_file('pg_replslot/feed/tenure') = 'safe'`;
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
    const redmine = '--driver rails -U redmine --dbname redmine';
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
    const sleeping = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    const counts = () => Promise.all([2, 3].map((one) => psql(db(one), sleeping).then(Number)));
    await expect.poll(async () => (await counts()).reduce((a, b) => a + b), PATIENTLY).toBe(4);
    expect(await counts()).not.toContain(0);
    for (const session of sessions) await cancelInsideTls(login, session);
    for (const result of results) expect(await result).toContain('due to user request');
    await Promise.all(sessions.map((one) => one.end()));
  });

  it('go through a switchover, which fails no web request', async () => {
    const output = await ctl(3, '--strict switchover --force --candidate db2');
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
      await ctl(3, '--strict switchover --force --candidate db1');
    await isWhole();
    await expectNothingMissing();
    await db(1).cutPower();
    await expectNothingMissing();
    await db(1).powerOn();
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
