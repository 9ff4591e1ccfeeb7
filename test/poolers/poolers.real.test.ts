/** Planned stops of the primary behind real PgBouncers and HAProxy. The tests share one cluster. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer, connect as dial } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import type { Report } from '../../src/health/examine.ts';
import {
  ACCOUNTS,
  binDir,
  CHECKOUT,
  Cluster,
  connect,
  Lab,
  type Node,
  PostgresServer,
  query,
  waitFor,
} from '../support/lab/index.ts';
import { PgBouncer, type PgBouncerOptions, POOLER_ADMIN } from '../support/lab/pgbouncer.ts';

const DEADLINE_MS = 90_000;
const PATIENT = { pooler_drain_timeout: 300, pooler_pause_timeout: 300 };
let lab: Lab;
let cluster: Cluster;
let primary: Node;
let standby: Node;

beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, {
    nodes: 2,
    dcs: { ttl: 300, retry_timeout: 20, maximum_lag_on_failover: 2 ** 30 },
    config: { log: { type: 'json' } },
  });
  await (await cluster.healthy()).query('CREATE TABLE writes (client int)');
});
beforeEach(async () => {
  primary = await cluster.healthy(DEADLINE_MS);
  [standby] = cluster.others(primary.name) as [Node];
  await until('HAProxy', () => query({ port: cluster.haproxy.ports.primary }, 'TRUNCATE writes'));
});
afterEach(() => noMarkers());
afterAll(() => lab?.close());

const until = <T>(what: string, probe: () => Promise<T> | T) =>
  waitFor(what, DEADLINE_MS, probe, 50);
const markers = () => cluster.etcd.list('/service/demo/tenure/poolers/');
const noMarkers = () => until('no marker', async () => (await markers()).length === 0);
const logOf = (node: Node) => readFileSync(node.log, 'utf8');
const route = (port: number) => `host=127.0.0.1 port=${port} dbname=postgres`;
const post = (node: Node, path: string, body: object) =>
  node.rest(path, { method: 'POST', body, deadlineMs: DEADLINE_MS });
const switchover = () =>
  post(standby, '/switchover', { leader: primary.name, candidate: standby.name });
const requestSwitchover = () =>
  cluster.etcd.put(
    '/service/demo/failover',
    JSON.stringify({ leader: primary.name, member: standby.name }),
  );
const cancelSwitchover = () => cluster.etcd.delete('/service/demo/failover');
const setting = async (pooler: PgBouncer, name: string) =>
  (await pooler.admin('SHOW CONFIG')).find(({ key }) => key === name)?.value;
const untilPaused = (pooler: PgBouncer, ...names: string[]) =>
  until(`paused databases [${names}]`, async () => `${await pooler.paused()}` === `${names}`);

const listed = async (pooler: PgBouncer) =>
  (await pooler.admin('SHOW DATABASES')).map(({ name }) => name);
const untilUnlisted = (pooler: PgBouncer, name: string) =>
  until(`${name} to leave SHOW DATABASES`, async () => !(await listed(pooler)).includes(name));
/** SHOW DATABASES cannot tell for an idle database of the `*` entry. */
const expectResumed = (pooler: PgBouncer, name: string) =>
  expect(pooler.admin(`RESUME ${name}`)).rejects.toThrow('is not paused');

async function doctor(): Promise<Report['findings']> {
  const args = ['-c', primary.configFile, 'doctor', '--format', 'json'];
  const { stdout } = await execa(join(CHECKOUT, 'bin', 'tenurectl'), args, { reject: false });
  return (JSON.parse(stdout) as Report).findings;
}

async function startPooler(options?: PgBouncerOptions): Promise<PgBouncer> {
  const pooler = await PgBouncer.start(lab, cluster.haproxy.ports.primary, options);
  onTestFinished(() => void pooler.process.signal('SIGKILL'));
  return pooler;
}

/** Reloads both daemons. */
async function use(poolers: PgBouncer[], more: object = {}): Promise<void> {
  const tenure = { poolers: poolers.map(({ adminUrl }) => adminUrl), ...PATIENT, ...more };
  const reload = async (node: Node) => {
    node.configure({ tenure });
    node.daemon?.signal('SIGHUP');
    await until('the reload', async () => {
      const { text } = await node.rest('/api/db/connections', { deadlineMs: DEADLINE_MS });
      return text.includes(`:${poolers[0]?.port}"`);
    });
  };
  await Promise.all(cluster.nodes.map(reload));
}

async function session(
  { port }: PgBouncer,
  database: string,
  sql = 'SELECT 1',
): Promise<pg.Client> {
  const client = await connect({
    port,
    database,
    connectMs: DEADLINE_MS,
    statementMs: DEADLINE_MS,
  });
  await client.query(sql);
  return client;
}

it('aborts no pgbench client in a switchover, a restart or a shutdown', async () => {
  // One premature server login would stall the pool until the test fails.
  const pooler = await startPooler({ settings: { server_login_retry: 600, min_pool_size: 1 } });
  await use([pooler]);
  const script = join(lab.folder, 'write.sql');
  writeFileSync(script, 'BEGIN;\nINSERT INTO writes VALUES (:client_id);\n\\sleep 50 ms\nEND;\n');
  const options = `-n -c 32 -T 600 -h 127.0.0.1 -p ${pooler.port} -U postgres -f`.split(' ');
  const pgbench = await lab.spawn([join(binDir(), 'pgbench'), ...options, script, 'postgres'], {
    name: 'pgbench',
    cwd: lab.folder,
    env: { PGPASSWORD: ACCOUNTS.superuser.password },
  });
  const allWriteOn = async (node: Node) => {
    await until('a primary', () => node.query('DELETE FROM writes'));
    await until(
      'all clients to write',
      async () =>
        /error/.test(pgbench.tail()) ||
        (await node.query('SELECT DISTINCT client FROM writes')).length === 32,
    );
    expect(pgbench.tail()).not.toMatch(/error/);
  };
  await allWriteOn(primary);
  await switchover();
  await allWriteOn(standby);
  await cluster.healthy(DEADLINE_MS);
  expect(await post(standby, '/restart', {})).toMatchObject({ status: 200 });
  await allWriteOn(standby);
  await cluster.healthy(DEADLINE_MS);
  expect(await standby.stop(DEADLINE_MS)).toMatchObject({ code: 0 });
  expect(await pooler.paused()).toEqual([]);
  await standby.start();
  await allWriteOn(primary);
  // pgbench's timer for -T sends this signal.
  expect(await pgbench.end('SIGALRM', DEADLINE_MS)).toMatchObject({ code: 0 });
});

it('pauses only the routes to this primary, and resumes each when it has moved', async () => {
  // Load balancers that keep sending clients to the old primary until the test says otherwise.
  let target = primary;
  let relayed = 0;
  const [direct, probed] = [await lab.port(), await lab.port()];
  for (const port of [direct, probed]) {
    const relay = createServer((client) => {
      relayed += 1;
      pipeline(client, dial(target.postgresPort, '127.0.0.1'), client, () => undefined);
    }).listen(port, '127.0.0.1');
    onTestFinished(() => void relay.close());
  }
  const other = await PostgresServer.start(lab, { name: 'other' });
  onTestFinished(() => other.stop());
  const { ports } = cluster.haproxy;
  const pooler = await startPooler({
    databases: {
      direct: route(direct),
      foreign: route(other.port),
      listed: `host=127.0.0.1,127.0.0.1 port=${ports.primary} dbname=postgres`,
      maintenance: route(direct),
      probed: route(probed),
      readonly: route(standby.postgresPort),
      tenure_probe: `${route(probed)} user=postgres`,
    },
  });
  await use([pooler]);
  await pooler.admin('PAUSE maintenance');
  for (const name of ['foreign', 'listed', 'readonly']) await session(pooler, name);
  const client = await session(pooler, 'direct');
  await switchover();
  const waiting = client.query('SELECT pg_is_in_recovery() AS standby');
  await cluster.healthy(DEADLINE_MS);
  const before = relayed;
  await until('checks that reach a standby', () => relayed > before + 12);
  await untilPaused(pooler, 'direct', 'maintenance', 'probed');
  const marker = (await markers())[0]?.value ?? '';
  const routes: { databases: string[]; check: string }[] = JSON.parse(marker).routes;
  expect(routes.map(({ databases, check }) => `${databases}: ${check}`).sort()).toEqual([
    'direct: direct',
    'listed: delay',
    'probed: probe',
  ]);
  const { text, json } = await standby.rest('/api/db/connections', { deadlineMs: DEADLINE_MS });
  const pool = expect.objectContaining({ database: 'direct', paused: true, cl_waiting: 1 });
  expect(json).toMatchObject({ poolers: [{ error: null, pools: expect.arrayContaining([pool]) }] });
  expect(marker + text + logOf(primary)).not.toContain(POOLER_ADMIN.password);
  target = standby;
  expect((await waiting).rows).toEqual([{ standby: false }]);
  await noMarkers();
  expect(await pooler.paused()).toEqual(['maintenance']);
});

it('limits the wait for a session, a frozen or dead pooler, and a route that never moves', async () => {
  const pooler = await startPooler({
    databases: { fixed: `${route(primary.postgresPort)} pool_mode=session` },
  });
  const [frozen, dead] = [await startPooler(), await startPooler()];
  await use([pooler, frozen, dead], { pooler_drain_timeout: 1, pooler_pause_timeout: 1 });
  const client = await session(pooler, 'fixed', 'BEGIN');
  dead.process.signal('SIGKILL');
  await until('doctor to report both', async () => {
    const ids = (await doctor()).map(({ id }) => id);
    return ids.includes('poolers.session-mode') && ids.includes('poolers.unreachable');
  });
  frozen.process.signal('SIGSTOP');
  await switchover();
  await cluster.waitForPrimary({ not: primary.name });
  await untilPaused(pooler);
  await expect(client.query('COMMIT')).rejects.toThrow();
  await until('the warning', () => logOf(primary).includes('did not lead to a primary in time'));
  for (const { port } of [frozen, dead])
    expect(logOf(primary)).toContain(`without pausing pooler 127.0.0.1:${port}`);
});

/** Starts a switchover that stays in its pause until the returned transaction ends. */
async function heldSwitchover(
  more: object = {},
): Promise<{ pooler: PgBouncer; transaction: pg.Client }> {
  // HAProxy would close the transaction's connection when the daemon stops answering.
  const pooler = await startPooler({
    databases: { postgres: route(primary.postgresPort) },
    settings: { min_pool_size: 1 },
  });
  const file = join(lab.folder, 'password');
  writeFileSync(file, `${POOLER_ADMIN.password}\n`);
  await use([pooler], {
    ...more,
    poolers: [`postgresql://tenure@localhost:${pooler.port}?password_file=${file}`],
  });
  const transaction = await session(pooler, 'postgres', 'BEGIN');
  await requestSwitchover();
  await untilPaused(pooler, 'postgres');
  expect(await setting(pooler, 'min_pool_size')).toBe('0');
  return { pooler, transaction };
}

it('resumes after a cancelled switchover', async () => {
  const { pooler, transaction } = await heldSwitchover();
  await cancelSwitchover();
  await untilPaused(pooler);
  expect((await transaction.query('COMMIT')).command).toBe('COMMIT');
});

it('does not leave clients waiting for a server login that the pause interrupted', async () => {
  const { postgresPort } = primary;
  const pooler = await startPooler({
    databases: { held: route(postgresPort), warm: `${route(postgresPort)} min_pool_size=1` },
    settings: { server_login_retry: 600, log_disconnections: 1 },
  });
  await use([pooler]);
  await session(pooler, 'held', 'BEGIN');
  const client = await session(pooler, 'warm');
  await requestSwitchover();
  await until('an interrupted login', () =>
    /(warm\/.*pause mode[\s\S]*){2}/.test(pooler.process.tail(200)),
  );
  const waiting = client.query('SELECT 1 AS one');
  await cancelSwitchover();
  expect((await waiting).rows).toEqual([{ one: 1 }]);
  await noMarkers();
  expect(await setting(pooler, 'server_login_retry')).toBe('600');
});

it('retries RESUME on a pooler that froze during the pause', async () => {
  const { pooler } = await heldSwitchover({ pooler_pause_timeout: 1 });
  pooler.process.signal('SIGSTOP');
  await cancelSwitchover();
  await until('RESUME to fail', () =>
    logOf(primary).includes(`could not resume pooler 127.0.0.1:${pooler.port}`),
  );
  expect(await markers()).toHaveLength(1);
  pooler.process.signal('SIGCONT');
  await untilPaused(pooler);
});

it('has another member resume for a frozen daemon, which then leaves a new pause alone', async () => {
  const { pooler } = await heldSwitchover();
  await until('a refreshed marker', async () =>
    (await markers()).some((one) => one.modRevision > one.createRevision),
  );
  primary.pause();
  onTestFinished(() => primary.resume());
  await cancelSwitchover();
  await untilPaused(pooler);
  expect(logOf(standby)).toContain(`which ${primary.name} left paused`);
  await noMarkers();
  expect(await setting(pooler, 'min_pool_size')).toBe('1');
  // This PAUSE takes effect, but is not answered while the transaction is open.
  pooler.admin('PAUSE postgres').catch(() => undefined);
  await untilPaused(pooler, 'postgres');
  primary.resume();
  await until('the daemon to notice', () =>
    logOf(primary).includes(`has taken over pooler 127.0.0.1:${pooler.port}`),
  );
  expect(await pooler.paused()).toEqual(['postgres']);
});

/** Holds the switchover in its pause until the idle database `postgres` has left SHOW DATABASES. */
async function pauseIdleDatabase(pooler: PgBouncer, holder: string): Promise<pg.Client> {
  await (await session(pooler, 'postgres')).end();
  const transaction = await session(pooler, holder, 'BEGIN');
  await requestSwitchover();
  await untilUnlisted(pooler, 'postgres');
  return transaction;
}

it.each([
  ['alone on its route', 'held'],
  ['beside a busy database', 'template1'],
])('resumes a database of * that has left SHOW DATABASES, %s', async (_case, holder) => {
  const held = `host=localhost port=${cluster.haproxy.ports.primary} dbname=postgres`;
  const pooler = await startPooler({ databases: holder === 'held' ? { held } : {} });
  await use([pooler]);
  const transaction = await pauseIdleDatabase(pooler, holder);
  await transaction.query('COMMIT');
  await cluster.waitForPrimary({ not: primary.name });
  await noMarkers();
  await expectResumed(pooler, 'postgres');
  for (const client of [transaction, await session(pooler, 'postgres')])
    expect((await client.query('SELECT pg_is_in_recovery() AS standby')).rows).toEqual([
      { standby: false },
    ]);
});

it('pauses a database of * that left SHOW DATABASES while its client logged in', async () => {
  const pooler = await startPooler();
  await use([pooler]);
  const client = new pg.Client({
    host: pooler.host,
    port: pooler.port,
    user: 'postgres',
    database: 'postgres',
    password: () => untilUnlisted(pooler, 'postgres').then(() => ACCOUNTS.superuser.password),
  });
  client.on('error', () => undefined);
  await client.connect();
  await client.query('BEGIN');
  expect(await listed(pooler)).toEqual(['pgbouncer']);
  await requestSwitchover();
  await until(
    'a decision',
    async () =>
      logOf(primary).includes(`${pooler.port} has no active database`) ||
      (await pooler.paused()).length > 0,
  );
  expect(await pooler.paused()).toEqual(['postgres']);
  await cancelSwitchover();
  await untilPaused(pooler);
  expect((await client.query('COMMIT')).command).toBe('COMMIT');
});

it('pauses an unused database that the URL names, and leaves a paused one alone', async () => {
  const pooler = await startPooler();
  const names = ['postgres', 'template1', 'maintenance'].map((name) => `database=${name}`);
  await use([pooler], { poolers: [`${pooler.adminUrl}?${names.join('&')}`] });
  await pooler.admin('PAUSE maintenance');
  await untilUnlisted(pooler, 'maintenance');
  await session(pooler, 'template1', 'BEGIN');
  await requestSwitchover();
  await until('the marker', async () => (await markers()).length > 0);
  const value = (await markers())[0]?.value ?? '';
  await cancelSwitchover();
  expect(JSON.parse(value).routes[0].databases.sort()).toEqual(['postgres', 'template1']);
  await noMarkers();
  await expectResumed(pooler, 'postgres');
  await expect(pooler.admin('RESUME maintenance')).resolves.toEqual([]);
});

it('has doctor report a paused database that SHOW DATABASES omits, and a changed setting', async () => {
  const pooler = await startPooler({ settings: { min_pool_size: 1 } });
  await use([pooler]);
  await (await session(pooler, 'postgres')).end();
  await pooler.admin('PAUSE postgres');
  await untilUnlisted(pooler, 'postgres');
  const problem = async (wanted: string) =>
    (await doctor()).find(({ id }) => id === wanted)?.problem;
  await expect
    .poll(() => problem('poolers.paused'), { timeout: DEADLINE_MS })
    .toContain('paused: postgres.');
  await session(pooler, 'template1', 'BEGIN');
  await requestSwitchover();
  onTestFinished(async () => void (await cancelSwitchover()));
  await until('the pause', async () => (await pooler.paused()).includes('template1'));
  await expect
    .poll(() => problem('poolers.setting-changed'), { timeout: DEADLINE_MS })
    .toContain('min_pool_size is 0 instead of 1');
  await cancelSwitchover();
  await noMarkers();
  expect(await problem('poolers.setting-changed')).toBeUndefined();
});

it.each([
  ['as earlier releases wrote it', {}, '0'],
  ['with server_login_retry', { loginRetrySeconds: 0.1 }, '0.1'],
])("undoes what a dead daemon's marker records, %s", async (_case, more, loginRetry) => {
  const pooler = await startPooler({ settings: { min_pool_size: 2 } });
  await use([pooler]);
  for (const command of ['SET min_pool_size = 0', 'SET server_login_retry = 0', 'PAUSE postgres'])
    await pooler.admin(command);
  await untilUnlisted(pooler, 'postgres');
  // PgBouncer does not know the first name, and its console rejects the second as too long.
  const databases = ['unknown', 'x'.repeat(63), 'postgres'];
  const address = `127.0.0.1:${cluster.haproxy.ports.primary}`;
  const marker = {
    routes: [{ address, databases, check: 'direct' }],
    minPoolSize: 2,
    member: 'dead',
    pooler: `127.0.0.1:${pooler.port}`,
    machine: hostname(),
    ...more,
  };
  await cluster.etcd.put('/service/demo/tenure/poolers/left', JSON.stringify(marker));
  await noMarkers();
  await expectResumed(pooler, 'postgres');
  expect(await setting(pooler, 'min_pool_size')).toBe('2');
  expect(await setting(pooler, 'server_login_retry')).toBe(loginRetry);
});

it('keeps the settings of a pooler that reloads or restarts during the pause', async () => {
  const reloaded = await startPooler({ settings: { min_pool_size: 1 } });
  const stopped = await startPooler({ settings: { min_pool_size: 1 } });
  await use([reloaded, stopped]);
  await session(stopped, 'postgres');
  await pauseIdleDatabase(reloaded, 'template1');
  await untilPaused(stopped, 'postgres');
  appendFileSync(String(await setting(reloaded, 'conffile')), 'min_pool_size = 3\n');
  await reloaded.admin('RELOAD');
  await stopped.process.end('SIGKILL', DEADLINE_MS);
  const restarted = await startPooler({ port: stopped.port, settings: { min_pool_size: 4 } });
  await cancelSwitchover();
  await noMarkers();
  await expectResumed(reloaded, 'postgres');
  expect(await setting(reloaded, 'min_pool_size')).toBe('3');
  expect(await setting(restarted, 'min_pool_size')).toBe('4');
});

it('has a restarted daemon resume what it paused', async () => {
  const { pooler, transaction } = await heldSwitchover();
  await standby.kill();
  await primary.kill();
  await cancelSwitchover();
  await primary.start();
  await untilPaused(pooler);
  expect((await transaction.query('COMMIT')).command).toBe('COMMIT');
});
