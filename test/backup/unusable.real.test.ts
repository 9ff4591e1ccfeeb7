/** No backup restores the present data, and the schedule is off. Each test continues where the previous one ended. */
import { chmodSync, globSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { CANCELLED } from '../../src/backup/state.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { doctorOn, typeRemedies } from '../health/doctor-on.ts';
import { repairs as repairsBy } from '../health/repairs.ts';
import { flushArchiver } from '../support/lab/archive.ts';
import { Cluster, Lab, type Node, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 70_000;
const POLL = { timeout: DEADLINE_MS, interval: 500 };
vi.setConfig({ testTimeout: 4 * DEADLINE_MS, hookTimeout: 4 * DEADLINE_MS });

let lab: Lab;
let cluster: Cluster;
let node: Node;
let repository: string;

const ctl = (...args: string[]) =>
  run(
    [
      'sh',
      '-c',
      '"$@" 2>&1; true',
      '-',
      join(CHECKOUT, 'bin/tenurectl'),
      '-c',
      node.configFile,
      ...args,
    ],
    { deadlineMs: DEADLINE_MS },
  );
const status = async () =>
  ((await node.rest('/api/db/status', { deadlineMs: DEADLINE_MS })).json as ClusterStatus).backup;

function remove(pattern: string): void {
  const paths = globSync(pattern, { cwd: repository });
  expect(paths).not.toEqual([]);
  for (const path of paths) rmSync(join(repository, path), { recursive: true });
}

/** Returns the segment that has the new row, once it is archived. */
async function write(): Promise<string> {
  const [row] = await node.query(
    'INSERT INTO log VALUES (1) RETURNING pg_walfile_name(pg_current_wal_insert_lsn()) AS name',
  );
  await flushArchiver(node);
  return row?.name;
}

async function expectBackupAfter(damage: () => Promise<void> | void): Promise<void> {
  const before = (await status())?.last?.label;
  await damage();
  await write();
  await expect.poll(async () => (await status())?.last?.label ?? before, POLL).not.toBe(before);
  await expect.poll(status, POLL).toMatchObject({
    last: { label: expect.stringMatching(/F$/) },
    running: null,
    recovery: { restorable: true },
  });
}

const findings = async (id: string) =>
  (await doctorOn(node)).findings.filter((one) => one.id === id);

/**
 * A warning about earlier backups may remain, but it asks for no further command.
 * @param removeCause what the remedy asks of the operator
 */
async function repairs(id: string, removeCause?: () => unknown): Promise<void> {
  const find = async () =>
    (await findings(id)).find(({ remedy }) => remedy.some(({ command }) => command !== null));
  const finding = await waitFor(id, DEADLINE_MS, find);
  expect(finding.severity).toBe('error');
  await removeCause?.();
  await typeRemedies([finding]);
  await expect.poll(find, POLL).toBeUndefined();
}

beforeAll(async () => {
  lab = Lab.open();
  repository = join(lab.folder, 'repository');
  const backup = { repository, schedule: { full: 0, incremental: 0, verify: 0 } };
  cluster = await Cluster.create(lab, {
    nodes: 1,
    haproxy: false,
    dcs: { ttl: 60, retry_timeout: 20 },
    config: { bootstrap: { initdb: [{ 'wal-segsize': 1 }] }, tenure: { backup } },
  });
  node = cluster.node('n1');
  await node.start();
  await waitFor('a primary', DEADLINE_MS, async () => (await node.rest('/primary')).status === 200);
  await waitFor('the restore window', DEADLINE_MS, async () => (await status())?.recovery);
  await node.query('CREATE TABLE log (n int)');
});
afterAll(() => lab.close());

it('is an error until the operator takes the first backup', async () => {
  await repairs('backup.none-usable');
  await expect.poll(status, POLL).toMatchObject({ recovery: { restorable: true } });
  await expect.poll(() => ctl('doctor'), POLL).not.toContain('ERROR backup');
});

it.each([
  ['backup.failed', 'create', 'backup/demo'],
  ['backup.verification-failed', 'verify', 'backup/demo/2*F'],
])('clears %s with the printed command', async (id, command, pattern) => {
  const folder = join(repository, globSync(pattern, { cwd: repository }).sort().at(-1) ?? '');
  chmodSync(folder, command === 'create' ? 0o500 : 0);
  await ctl('backup', command);
  await repairs(id, () => chmodSync(folder, 0o750));
});

it('takes a full backup after a gap', () =>
  expectBackupAfter(async () => remove(`archive/**/${await write()}-*`)));

it("takes one when the backups' directories are gone", () =>
  expectBackupAfter(() => remove('backup/demo/2*F')));

it('clears backup.wal-gap with the printed command if that backup has failed, and with retention', async () => {
  const folder = join(repository, 'backup/demo');
  chmodSync(folder, 0o500);
  remove(`archive/**/${await write()}-*`);
  await write();
  await expect.poll(async () => (await status())?.backupError, POLL).toBeTruthy();
  await repairs('backup.wal-gap', () => chmodSync(folder, 0o750));
  expect(await findings('backup.wal-gap')).toMatchObject([{ severity: 'warning' }]);
  await ctl('backup', 'create');
  await expect.poll(status, POLL).toMatchObject({ recovery: { faults: [] } });
});

it('clears backup.damaged with the printed command', async () => {
  const label = (await status())?.last?.label ?? '';
  truncateSync(join(repository, 'backup/demo', label, 'bundle/1'), 100_000);
  await ctl('backup', 'verify');
  await repairs('backup.damaged');
  // The verification of the repository fails until retention has removed the damaged backup.
  await repairs('backup.verification-failed', () => ctl('backup', 'create'));
  await expect.poll(() => findings('backup.damaged'), POLL).toEqual([]);
});

it('clears backup.repository-mismatch with the printed command', async () => {
  const archiveWith = async (command: string) => {
    const shown = async () => (await node.query('SHOW archive_command'))[0]?.archive_command;
    const before = await shown();
    await node.query(`ALTER SYSTEM SET archive_command = ${command}`);
    await node.query('SELECT pg_reload_conf()');
    await expect.poll(shown, POLL).not.toBe(before);
  };
  await archiveWith("'true'");
  await write();
  await repairs('backup.repository-mismatch', () => archiveWith('DEFAULT'));
  await expect.poll(status, POLL).toMatchObject({ running: null, recovery: { restorable: true } });
});

it('clears backup.overdue and backup.verification-overdue with the printed commands', async () => {
  await ctl('backup', 'verify');
  node.configure({ tenure: { backup: { schedule: { full: '7d', verify: '7d' } } } });
  node.daemon?.signal('SIGHUP');
  // As if a month had passed, and the operator had just cancelled the scheduled jobs.
  const overdue = await waitFor('overdue jobs', DEADLINE_MS, async () => {
    const key = '/service/demo/tenure/backup';
    const state = JSON.parse((await cluster.etcd.get(key))?.value ?? '');
    const [at, cancelled] = [Date.now() - 30 * 86_400_000, { id: '', at: Date.now(), ok: false }];
    state.newestFull.at = at;
    state.verified.verifiedAt = at;
    for (const job of ['backup', 'verify']) state.results[job] = { ...cancelled, text: CANCELLED };
    await cluster.etcd.put(key, JSON.stringify(state));
    const found = (await doctorOn(node)).findings.filter(({ id }) => id.endsWith('overdue'));
    return found.length === 2 && found;
  });
  for (const finding of overdue) {
    await typeRemedies([finding]);
    await expect.poll(() => findings(finding.id), POLL).toEqual([]);
  }
});

it.each(['--preview', '--force'])('ends a restore with %s as failover.restore-open says', (flag) =>
  repairsBy(() => doctorOn(node), 'failover.restore-open', {
    cause: async () => {
      await write();
      const [row] = await node.query('SELECT clock_timestamp()::text AS time');
      await write();
      const output = await ctl('backup', 'restore', '--in-place', '--time', row?.time, flag);
      expect(output).not.toContain('Error');
    },
    type: (finding) => typeRemedies([finding], { scope: cluster.scope }),
  }),
);

it('lets no backup of an abandoned history displace a usable one', async () => {
  const full = async () =>
    /Backup (\S+F) created/.exec(await ctl('backup', 'create', '--type', 'full'))?.[1];
  const usable = await full();
  const ended = Date.now();
  await waitFor('the second after the backup', DEADLINE_MS, () => Date.now() > ended + 1000);
  const [row] = await node.query('SELECT clock_timestamp()::text AS time');
  await write();
  expect(await full()).toBeDefined();
  for (const step of [['--time', row?.time], ['--finish']])
    expect(await ctl('backup', 'restore', '--in-place', ...step, '--force')).not.toContain('Error');
  expect(await ctl('backup', 'create', '--type', 'incr')).toContain('I created');
  expect(globSync('2*F', { cwd: join(repository, 'backup/demo') })).toContain(usable);
});
