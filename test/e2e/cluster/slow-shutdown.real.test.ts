/** Restarts and switchovers of a real cluster whose primary is slow to shut down (rule S11). */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { identify, type ProcessIdentity, signalProcess } from '../../../src/base/proc.ts';
import { Cluster, guarantee, Lab, waitFor } from '../../support/lab/index.ts';
import type { Node, RestAnswer } from '../../support/lab/node.ts';

const DEADLINE_MS = 90_000;
const TEST_MS = 240_000;
const TTL_S = 10;
let lab: Lab;
let cluster: Cluster;
let archive: string;
/** While this file exists, archive_command takes a second. */
let slowArchive: string;
let primary: Node;
let candidate: Node;
let third: Node;
let logOffset: number;

beforeAll(async () => {
  lab = Lab.open();
  archive = lab.path('archive');
  mkdirSync(archive, { recursive: true });
  slowArchive = join(archive, 'slow');
  const parameters = {
    shared_buffers: '192MB',
    bgwriter_lru_maxpages: 0,
    autovacuum: 'off',
    archive_mode: 'on',
    archive_command: `test -e ${slowArchive} && sleep 1; touch ${archive}/%f`,
  };
  cluster = await Cluster.start(lab, {
    haproxy: false,
    dcs: { ttl: TTL_S, maximum_lag_on_failover: 2 ** 30, postgresql: { parameters } },
    config: { bootstrap: { initdb: [{ 'wal-segsize': '1' }, 'data-checksums'] } },
  });
}, TEST_MS);
afterAll(() => lab.close());

beforeEach(async () => {
  rmSync(slowArchive, { force: true });
  primary = await cluster.healthy(DEADLINE_MS);
  [candidate, third] = cluster.others(primary.name) as [Node, Node];
  logOffset = readFileSync(primary.log, 'utf8').length;
}, TEST_MS);

const logged = (): string => readFileSync(primary.log, 'utf8').slice(logOffset);
const post = (path: string, body: object = {}): Promise<RestAnswer> =>
  primary.rest(path, { method: 'POST', body, deadlineMs: DEADLINE_MS });
const switchover = (): Promise<RestAnswer> =>
  post('/switchover', { leader: primary.name, candidate: candidate.name });
const switched = (): string => `Successfully switched over to "${candidate.name}"`;

async function processOf(node: Node, where: string): Promise<ProcessIdentity> {
  const [row] = await node.query<{ pid: number }>(
    `SELECT pid FROM pg_stat_activity WHERE ${where}`,
  );
  const found = identify(row?.pid ?? 0);
  if (found === null) throw new Error(`${node.name} has no process with ${where}`);
  onTestFinished(() => void signalProcess(found, 'SIGCONT'));
  return found;
}

async function frozenBackend(): Promise<ProcessIdentity> {
  const client = await primary.connect();
  client.on('error', () => undefined);
  await client.query("SET application_name = 'frozen'");
  const backend = await processOf(primary, "application_name = 'frozen'");
  signalProcess(backend, 'SIGSTOP');
  return backend;
}

async function untilStopping(): Promise<void> {
  const file = join(primary.dataDir, 'postmaster.pid');
  await waitFor('the shutdown', DEADLINE_MS, () => readFileSync(file, 'utf8').includes('stopping'));
}

async function setStallTimeout(seconds: number): Promise<void> {
  const apply = async (stall: number): Promise<void> => {
    const parameters = { 'test.stall': stall };
    primary.configure({ tenure: { stall_timeout: stall }, postgresql: { parameters } });
    await post('/reload');
    await waitFor('the reload', DEADLINE_MS, async () => {
      const [row] = await primary.query("SELECT current_setting('test.stall') AS stall");
      return row?.stall === String(stall);
    });
  };
  await apply(seconds);
  onTestFinished(() => apply(60), TEST_MS);
}

async function fillSegments(count: number): Promise<readonly string[]> {
  const rows = await primary.query<{ name: string }>(
    `SELECT pg_logical_emit_message(false, 'x', 'x'), pg_walfile_name(pg_switch_wal()) AS name
     FROM generate_series(1, ${count})`,
  );
  return rows.map(({ name }) => name);
}

/** Lets a stopped process run until it has written something. */
function step(id: ProcessIdentity): void {
  const io = `/proc/${id.pid}/io`;
  const written = (): string | undefined => /wchar: \d+/.exec(readFileSync(io, 'utf8'))?.[0];
  const until = performance.now() + 200;
  try {
    const before = written();
    signalProcess(id, 'SIGCONT');
    while (written() === before && performance.now() < until);
    signalProcess(id, 'SIGSTOP');
  } catch {
    // It has finished.
  }
}

it(
  'a restart waits for a shutdown checkpoint that advances, and keeps unlogged rows',
  async () => {
    await setStallTimeout(5);
    await primary.query('CREATE UNLOGGED TABLE scratch (t text) WITH (fillfactor = 10)');
    for (let batch = 0; batch < 15; batch += 1)
      await primary.query(
        "INSERT INTO scratch SELECT repeat('x', 500) FROM generate_series(1, 1000)",
      );
    const checkpointer = await processOf(primary, "backend_type = 'checkpointer'");
    const backend = await frozenBackend();
    const restart = post('/restart');
    await untilStopping();
    signalProcess(checkpointer, 'SIGSTOP');
    signalProcess(backend, 'SIGCONT');
    let steps = 0;
    const throttle = (): boolean => {
      step(checkpointer);
      steps += 1;
      return steps > 8;
    };
    await waitFor('a checkpoint longer than stall_timeout', DEADLINE_MS, throttle, 1000);
    signalProcess(checkpointer, 'SIGCONT');
    await guarantee('lost commit', async () => {
      expect((await restart).text).toBe('restarted successfully');
      expect(await primary.query('SELECT count(*)::int FROM scratch')).toEqual([{ count: 15_000 }]);
    });
    await primary.query('DROP TABLE scratch');
  },
  TEST_MS,
);

it(
  'a shutdown that hangs is ended, and is not taken for a failed start',
  async () => {
    await setStallTimeout(3);
    const backend = await frozenBackend();
    const restart = post('/restart');
    // Refused connections are no progress.
    const knocking = setInterval(() => primary.query('SELECT').catch(() => undefined), 200);
    const { status, text } = await restart.finally(() => clearInterval(knocking));
    signalProcess(backend, 'SIGCONT');
    expect((await cluster.healthy(DEADLINE_MS)).name).toBe(primary.name);
    expect(logged()).not.toContain('lead.give-up');
    expect(status).toBe(503);
    expect(text).toContain('no progress');
    expect(text).toContain(`backend ${backend.pid}`);
  },
  TEST_MS,
);

it(
  'a switchover waits for a slow backend and keeps the candidate connected',
  async () => {
    const backend = await frozenBackend();
    const answer = switchover();
    await untilStopping();
    const held = setTimeout(() => signalProcess(backend, 'SIGCONT'), 12_000);
    onTestFinished(() => clearTimeout(held));
    expect((await answer).text).toBe(switched());
  },
  TEST_MS,
);

it(
  'a stalled WAL reader is disconnected before the shutdown begins',
  async () => {
    signalProcess(await processOf(third, "backend_type = 'walreceiver'"), 'SIGSTOP');
    await fillSegments(50);
    expect((await switchover()).text).toBe(switched());
    expect(logged()).not.toContain('delay the shutdown');
    expect(logged()).toContain(`disconnecting WAL reader "${third.name}" before the shutdown`);
  },
  TEST_MS,
);

it(
  'at the exit of the daemon the archiver outlasts the lease that was released',
  async () => {
    writeFileSync(slowArchive, '');
    const segments = await fillSegments(TTL_S + 6);
    await primary.stop(DEADLINE_MS);
    onTestFinished(async () => void (await primary.start()), TEST_MS);
    await guarantee('bad restore', () =>
      expect(segments.filter((name) => !existsSync(join(archive, name)))).toEqual([]),
    );
    expect(logged()).not.toContain('could not be renewed in time');
  },
  TEST_MS,
);

it(
  'a restart leaves the archive backlog to the restarted server',
  async () => {
    writeFileSync(slowArchive, '');
    const segments = await fillSegments(25);
    const missing = (): number =>
      segments.filter((name) => !existsSync(join(archive, name))).length;
    expect((await post('/restart')).text).toBe('restarted successfully');
    expect(missing()).toBeGreaterThan(0);
    expect(logged()).not.toContain('SIGQUIT');
    rmSync(slowArchive);
    await guarantee('bad restore', () =>
      waitFor('the backlog in the archive', DEADLINE_MS, () => missing() === 0),
    );
  },
  TEST_MS,
);
