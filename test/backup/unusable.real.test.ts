/** No backup restores the present data, and the schedule is off. Each test continues where the previous one ended. */
import { chmodSync, globSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { doctorOn, typeRemedies } from '../health/doctor-on.ts';
import { flushArchiver } from '../support/lab/archive.ts';
import { Cluster, Lab, type Node, waitFor } from '../support/lab/index.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import { run } from '../support/lab/run.ts';

const DEADLINE_MS = 70_000;
const POLL = { timeout: DEADLINE_MS, interval: 500 };
vi.setConfig({ testTimeout: 4 * DEADLINE_MS, hookTimeout: 4 * DEADLINE_MS });

let lab: Lab;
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

/** @param removeCause what the remedy asks of the operator */
async function repairs(id: string, removeCause?: () => void): Promise<void> {
  const find = async () => (await doctorOn(node)).findings.find((one) => one.id === id);
  const finding = await waitFor(id, DEADLINE_MS, find);
  expect(finding.severity).toBe('error');
  removeCause?.();
  await typeRemedies([finding]);
  await expect.poll(find, POLL).toBeUndefined();
}

beforeAll(async () => {
  lab = Lab.open();
  repository = join(lab.folder, 'repository');
  const backup = { repository, schedule: { full: 0, incremental: 0, verify: 0 } };
  const cluster = await Cluster.create(lab, {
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
