/**
 * Servers whose open sessions work while new logins fail, with the sample's settings. Damage moves the primary, and
 * what an operator or the load has caused never does.
 */
import { appendFileSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type pg from 'pg';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { LOGIN_PROBE_MS } from '../../../src/core/model/broken-logins.ts';
import type { DoctorReport } from '../../../src/ctl/doctor/with-history.ts';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { ctlOn, doctorOn, typeRemedies } from '../../health/doctor-on.ts';
import { Cluster, Lab, type Node, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { sampleSettings } from '../../support/lab/sample.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 60_000;
const TEST_MS = 180_000;
let lab: Lab;
let cluster: Cluster;

beforeAll(async () => {
  lab = Lab.open();
  const dcs = sampleSettings({ postgresql: { parameters: { max_connections: 30 } } });
  cluster = await Cluster.start(lab, { dcs, config: { postgresql: { pg_hba: undefined } } });
  await (await settled()).query('CREATE DATABASE app');
}, TEST_MS);
afterAll(() => lab.close());

const logOf = (node: Node): string => readFileSync(node.log, 'utf8');
const standbyOf = (primary: Node): Node => cluster.others(primary.name)[0] ?? expect.unreachable();

async function settled(): Promise<Node> {
  const primary = await cluster.healthy(DEADLINE_MS);
  await waitFor('both standbys in /sync', DEADLINE_MS, async () => {
    const members = await cluster.membersSeenBy(primary);
    return members.filter(({ role }) => role === 'quorum_standby').length === 2;
  });
  return primary;
}

async function connect(node: Node): Promise<pg.Client> {
  const client = await node.connect();
  onTestFinished(() => client.end());
  return client.on('error', () => undefined);
}

/** As systemd-logind does with RemoveIPC. Other tests' servers have their files in the same directory. */
function removeSharedMemory(node: Node): void {
  const maps = node.postgresProcesses().map(({ pid }) => {
    try {
      return readFileSync(`/proc/${pid}/maps`, 'utf8');
    } catch {
      return '';
    }
  });
  for (const path of new Set(maps.join().match(/\/dev\/shm\/PostgreSQL\.\d+/g)))
    rmSync(path, { force: true });
}

function finds(node: Node, id: string): Promise<DoctorReport['findings'][number]> {
  return waitFor(`${id} on ${node.name}`, DEADLINE_MS, async (seen) => {
    const { findings } = await doctorOn(node);
    seen(findings.map(({ id, problem }) => `${id}: ${problem}`).join('\n'));
    return findings.find((one) => one.id === id && one.member === node.name);
  });
}

function clears(node: Node, id: string): Promise<boolean> {
  return waitFor(`the end of ${id}`, DEADLINE_MS, async (seen) => {
    const found = (await doctorOn(node)).findings.find((one) => one.id === id);
    seen(found?.problem ?? '');
    return found === undefined;
  });
}

async function failedLogin(node: Node) {
  const { json } = await node.rest('/api/db/status', { deadlineMs: DEADLINE_MS });
  const { members } = json as ClusterStatus;
  return members.find(({ name }) => name === node.name)?.resources?.failedLogin;
}

/** The daemon sees the error for longer than it tolerates damage, and the same postmaster stays the primary. */
async function outlasts(primary: Node, sqlState: string, session: pg.Client): Promise<void> {
  let since: number | undefined;
  const hangMs = 10_000;
  await waitFor(`logins that keep failing with ${sqlState}`, DEADLINE_MS, async (seen) => {
    const failure = await failedLogin(primary);
    seen(JSON.stringify(failure));
    if (failure?.sqlState !== sqlState) return false;
    since ??= performance.now();
    return performance.now() - since > hangMs + LOGIN_PROBE_MS + 3000;
  });
  expect((await session.query('SELECT pg_is_in_recovery() AS standby')).rows).toEqual([
    { standby: false },
  ]);
  expect(await cluster.leader()).toBe(primary.name);
}

it(
  'keeps a primary that is full',
  async () => {
    const primary = await settled();
    const session = await connect(primary);
    const clients: pg.Client[] = [];
    let filling = true;
    // The daemon gives up its monitoring session, and the other daemons log in now and then.
    const filled = waitFor('the end of the filling', TEST_MS, async () => {
      while (
        await primary.connect().then(
          (one) => clients.push(one),
          () => 0,
        )
      );
      return !filling;
    });
    try {
      await outlasts(primary, '53300', session);
      expect((await finds(primary, 'connections.near-limit')).severity).toBe('error');
    } finally {
      filling = false;
      await filled;
      await Promise.all(clients.map((one) => one.end()));
    }
  },
  TEST_MS,
);

it(
  "keeps a primary whose rules reject the daemon, or whose daemon's role loads a missing library",
  async () => {
    const primary = await settled();
    const session = await connect(primary);
    const hba = join(primary.dataDir, 'pg_hba.conf');
    const rules = readFileSync(hba, 'utf8');
    writeFileSync(hba, `host all postgres all reject\n${rules}`);
    await session.query('SELECT pg_reload_conf()');
    try {
      await outlasts(primary, '28000', session);
    } finally {
      writeFileSync(hba, rules);
      await session.query('SELECT pg_reload_conf()');
    }
    await session.query("ALTER ROLE postgres SET session_preload_libraries = 'missing'");
    try {
      await outlasts(primary, '58P01', session);
      expect(await failedLogin(primary)).not.toHaveProperty('broken');
      expect(JSON.stringify((await doctorOn(primary)).findings)).toContain('could not access file');
    } finally {
      await session.query('ALTER ROLE postgres RESET session_preload_libraries');
    }
  },
  TEST_MS,
);

it(
  'keeps a primary through a fault in the catalog that one standby has not replayed, and through its repair',
  async () => {
    const primary = await settled();
    const [session, behind] = [await connect(primary), await connect(standbyOf(primary))];
    await behind.query('SELECT pg_wal_replay_pause()');
    await session.query("ALTER ROLE ALL SET session_preload_libraries = 'missing'");
    try {
      await outlasts(primary, '58P01', session);
      expect(await failedLogin(primary)).toHaveProperty('broken', 'files');
    } finally {
      await behind.query('SELECT pg_wal_replay_resume()');
      await session.query('ALTER ROLE ALL RESET session_preload_libraries');
    }
    await clears(primary, 'failover.logins-fail');
    expect((await settled()).name).toBe(primary.name);
    await session.query('SELECT');
  },
  TEST_MS,
);

it(
  'keeps a primary whose standbys admit no login either, and leaves it once one of them does',
  async () => {
    const old = await settled();
    const session = await connect(old);
    const standby = standbyOf(old);
    const map = (node: Node): string => join(node.dataDir, 'global', 'pg_filenode.map');
    const repair = (node: Node): void => renameSync(`${map(node)}.away`, map(node));
    for (const node of cluster.nodes) renameSync(map(node), `${map(node)}.away`);
    await outlasts(old, '58P01', session);
    expect((await standby.rest('/replica')).status).toBe(503);
    expect((await doctorOn(old)).summary?.resilience).toContain('no working primary');
    repair(standby);
    expect((await cluster.waitForPrimary({ not: old.name })).name).toBe(standby.name);
    for (const node of cluster.others(standby.name)) repair(node);
    await settled();
  },
  TEST_MS,
);

it(
  'replaces a primary that has lost its shared memory files, and restarts such a standby',
  async () => {
    const old = await settled();
    const [broken, sound] = cluster.others(old.name) as [Node, Node];
    const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary });
    onTestFinished(() => writer.stop());
    await writer.acknowledges(20, DEADLINE_MS);
    removeSharedMemory(old);
    const { findings, summary } = await doctorOn(sound);
    expect.soft(summary?.resilience).not.toContain('would survive');
    expect
      .soft(findings.find(({ id }) => id === 'failover.logins-fail')?.problem)
      .toMatch(/could not open shared memory segment/);
    const next = await cluster.waitForPrimary({ not: old.name, deadlineMs: DEADLINE_MS });
    expect(logOf(old)).toMatch(/every new login has failed for \d+ s \(could not open shared/);
    await settled();
    const standby = next === broken ? sound : broken;
    removeSharedMemory(standby);
    await waitFor('the restart', DEADLINE_MS, () =>
      logOf(standby).includes('restarting the standby: every new login'),
    );
    await clears(standby, 'failover.logins-fail');
    await writer.stop();
    expect((await settled()).name).toBe(next.name);
    for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
  },
  TEST_MS,
);

it(
  'names the error of a standby that starts with damaged files, and prints the reinit that repairs it',
  async () => {
    const standby = standbyOf(await settled());
    await standby.stop();
    writeFileSync(join(standby.dataDir, 'global', 'pg_filenode.map'), '');
    await standby.start();
    const finding = await finds(standby, 'failover.logins-fail');
    expect(finding.problem).toContain('pg_filenode.map');
    await waitFor('the error in why', DEADLINE_MS, async () =>
      (await ctlOn(standby, 'why', cluster.scope, standby.name)).stdout.includes('pg_filenode.map'),
    );
    await typeRemedies([finding]);
    await settled();
    await clears(standby, 'failover.logins-fail');
  },
  TEST_MS,
);

it(
  'reports a check that the server refuses',
  async () => {
    const primary = await settled();
    const standby = standbyOf(primary);
    const [{ oid } = {}] = await primary.query("SELECT oid FROM pg_database WHERE datname = 'app'");
    const map = join(standby.dataDir, 'base', String(oid), 'pg_filenode.map');
    renameSync(map, `${map}.away`);
    // A database is read again after new WAL.
    await primary.query('CREATE TABLE written ()');
    const refused = await finds(standby, 'failover.check-refused').finally(() =>
      renameSync(`${map}.away`, map),
    );
    expect(refused.problem).toContain(`base/${oid}/pg_filenode.map`);
    await clears(standby, 'failover.check-refused');
  },
  TEST_MS,
);

it(
  'reports a rewind user that has its functions, and still could not list the files',
  async () => {
    const primary = await settled();
    await primary.query('REVOKE SELECT ON pg_tablespace FROM PUBLIC');
    const { findings, summary } = await doctorOn(primary).finally(() =>
      primary.query('GRANT SELECT ON pg_tablespace TO PUBLIC'),
    );
    expect(findings.filter(({ id }) => id.startsWith('rewind.'))).toMatchObject([
      { id: 'rewind.fails-after-login', problem: expect.stringContaining('pg_tablespace') },
    ]);
    expect(summary?.survivesMachineLoss).not.toBe(true);
    await clears(primary, 'rewind.fails-after-login');
  },
  TEST_MS,
);

it(
  'reports a file that no member could copy, and prints the command that repairs it',
  async () => {
    const primary = await settled();
    const copy = join(primary.dataDir, "pg_hba.conf's copy");
    appendFileSync(copy, 'a copy', { mode: 0 });
    const finding = await finds(primary, 'rewind.inaccessible-files');
    expect(finding).toMatchObject({ severity: 'error', problem: expect.stringContaining(copy) });
    await typeRemedies([finding]);
    await clears(primary, 'rewind.inaccessible-files');
  },
  TEST_MS,
);
