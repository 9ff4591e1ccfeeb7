/**
 * The survivor was off while a restore in place was finished, and while the WAL that it needs next expired. Each test
 * builds on the previous one.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { guarantee, Lab } from '../../support/lab/index.ts';
import { PATIENTLY } from '../etcd/etcd-site.ts';
import { found, OFFSET, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { archiveAll, NO_SCHEDULE } from '../storage.ts';
import { CREATE, FORCE, hasRows, insert, LIMIT_MS } from './recovery-site.ts';

vi.setConfig({ testTimeout: LIMIT_MS, hookTimeout: LIMIT_MS });

let lab: Lab;
let machine: (name: string) => TestMachine;
let db2: TestMachine;
let repository: string;
let lastBackup: string;
let recovered: string;

const backUp = async (on: TestMachine): Promise<string> =>
  /\d{8}-\d{6}F/.exec(succeeded(await on.ctl('backup', 'create', '--type', 'full')))?.[0] ?? '';
const restoreFrom = () => ['init', '--port-offset', String(OFFSET), '--restore-from', repository];

beforeAll(async () => {
  lab = Lab.open();
  machine = siteIn(lab);
  const db1 = machine('db1');
  db2 = machine('db2');
  repository = join(lab.path('backups'), 'repository');
  mkdirSync(repository);
  const token = await found([db1], '--backup-repository', repository);
  succeeded(await db1.ctl('edit-config', '--force', ...NO_SCHEDULE));
  await db1.values(CREATE);
  await db1.values(insert('replicated'));
  await Promise.all([db2.join(db1, token), backUp(db1)]);
  const [lsn] = await db1.values('SELECT pg_current_wal_lsn()::text');
  await archiveAll(db1);
  const inPlace = ['backup', 'restore', '--in-place', '--force'];
  succeeded(await db1.ctl(...inPlace, '--lsn', String(lsn), '--member', 'db1'));
  await db2.powerOff();
  succeeded(await db1.ctl(...inPlace, '--finish'));
  await db1.values(insert('only in the repository'));
  await archiveAll(db1);
  await backUp(db1);
  lastBackup = await backUp(db1);
  await db1.powerOff();
  await db2.powerOn();
});
afterAll(() => lab.close());

it('refuses, and names the end of the restore window and both ways on', async () => {
  const [, end] =
    /Restore window: \S+ to (\S+)/.exec(succeeded(await db2.ctl('backup', 'list'))) ?? [];
  const { code, text } = await db2.run('recover', '--dry-run');
  expect(text).toMatch(/archive lacks WAL file \w{24}.*--ignore-archive/);
  expect(text).toContain(`reaches ${end}`);
  expect(text).toContain(`tenurectl init --restore-from ${repository}`);
  expect(code).toBe(1);
});

it('accepts the loss on request, and does not reopen the restore', async () => {
  recovered = succeeded(await db2.run('recover', '--ignore-archive', ...FORCE));
  await hasRows(db2, ['replicated']);
  expect.soft(recovered).toMatch(/What will be lost:.*archive lacks WAL file.*What is kept/s);
  expect.soft(succeeded(await db2.ctl('list'))).not.toContain('--finish');
  const db1 = machine('db1-new');
  const identity = ['--name', 'db1', '--address', db1.address, '--memory', '256MB'];
  succeeded(
    await db1.run('join', db2.contact, '--token', tokenIn(recovered), ...identity, '--dry-run'),
  );
});

it('takes a full backup of the recovered history, although the schedule is off', async () => {
  await expect
    .poll(async () => (await db2.ctl('backup', 'list')).text, PATIENTLY)
    .toMatch(/\| db2 +\| ok .*Restore window: \d/s);
  await expect
    .poll(async () => (await db2.ctl('doctor')).text, PATIENTLY)
    .not.toMatch(/ERROR backup/);
});

it('can still restore the commits that were given up', async () => {
  await archiveAll(db2);
  await db2.powerOff();
  const copy = machine('copy');
  await copy.setUp(...restoreFrom(), '--scope', 'copy', '--backup', lastBackup, '--force');
  await guarantee('bad restore', () => hasRows(copy, ['replicated', 'only in the repository']));
});
