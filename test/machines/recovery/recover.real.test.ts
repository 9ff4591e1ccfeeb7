/** Two machines of three are lost, and the survivor had been off for a while. Each test builds on the previous one. */
import { existsSync, globSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { recoveryFiles } from '../../../src/machines/recovery/files.ts';
import { guarantee, Lab } from '../../support/lab/index.ts';
import { PATIENTLY, setAsideOn } from '../etcd/etcd-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';
import { CREATE, FORCE, hasRows, insert, killAt, LIMIT_MS, refused } from './recovery-site.ts';

vi.setConfig({ testTimeout: LIMIT_MS, hookTimeout: LIMIT_MS });

let lab: Lab;
let repository: string;
let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];
const ARCHIVED = ['replicated', 'on timeline 1', 'on timeline 2'];

function missingSegments(): number {
  const numbers = globSync('archive/**', { cwd: repository })
    .flatMap((path) => /\/\w{16}(\w{8})-/.exec(path)?.[1] ?? [])
    .map((hex) => Number.parseInt(hex, 16));
  return Math.max(...numbers) - Math.min(...numbers) + 1 - new Set(numbers).size;
}

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
  repository = join(lab.path('backups'), 'repository');
  mkdirSync(repository);
  await found([db1, db2, db3], '--backup-repository', repository);
  await db1.edit('-p', 'work_mem=13MB');
  succeeded(await db1.ctl('token', 'create', 'grafana', '--role', 'viewer'));
  await db1.values(CREATE);
  await db1.values(insert('replicated'));
});
afterAll(() => lab.close());

it('refuses while etcd has a quorum', async () => {
  expect(await refused(db3, 'recover', ...FORCE)).toMatch(
    /has a quorum. Use tenurectl member remove/,
  );
});

it('is named by the commands that fail without a quorum', async () => {
  await db3.powerOff();
  await db1.values(insert('on timeline 1'));
  succeeded(await db1.run('rotate', '--passwords', ...FORCE));
  await expect
    .poll(
      async () => succeeded(await db1.ctl('switchover', '--candidate', 'db2', '--force')),
      PATIENTLY,
    )
    .toBeTruthy();
  await db2.values(insert('on timeline 2'));
  const [segment] = await db2.values('SELECT pg_walfile_name(pg_switch_wal())');
  const done = join(db2.layout.databases, `shop/pg_wal/archive_status/${segment}.done`);
  await expect.poll(() => existsSync(done), PATIENTLY).toBe(true);
  // The former primary archives its last segment in the background.
  await expect.poll(missingSegments, PATIENTLY).toBe(0);
  await db2.values(insert('never archived'));
  await Promise.all([db1.powerOff(), db2.powerOff()]);
  await db3.powerOn();
  const outcomes = await Promise.all([
    ...['list', 'why', 'doctor'].map((one) => db3.ctl(one)),
    db3.run('member', 'remove', 'db1', '--force'),
  ]);
  for (const { text } of outcomes)
    expect.soft(text).toMatch(/tenurectl recover.*init --restore-from/s);
});

it('refuses while the archive cannot be read, and changes nothing in a dry run', async () => {
  renameSync(repository, `${repository}.away`);
  expect(await refused(db3, 'recover', ...FORCE)).toMatch(
    /archive cannot be read.*--ignore-archive/,
  );
  renameSync(`${repository}.away`, repository);
  const text = succeeded(await db3.run('recover', '--dry-run'));
  expect(text).toMatch(
    /Any commit after \d{4}-.*db3 is NOT known to hold.*db3 replays them first.*from etcd's data on db3.*SECOND PRIMARY/s,
  );
  expect(existsSync(recoveryFiles(db3.layout).hold)).toBe(false);
  expect(setAsideOn(db3)).toEqual([]);
});

async function losePowerAt(point: string | (() => boolean)): Promise<void> {
  await killAt(db3, ['recover', ...FORCE], point);
  await db3.powerOff();
}

it('reads the archive again when it is continued, and begins again if that has more', async () => {
  const files = recoveryFiles(db3.layout);
  for (const path of [files.hold, db3.layout.foundEtcd]) {
    await losePowerAt(() => existsSync(path));
    await db3.powerOn();
  }
  await losePowerAt('[4/6]');
  // The record of a plan that was made before the lost machines had archived their last commits.
  const record = JSON.parse(readFileSync(files.record, 'utf8'));
  const earlier = { ...record, commit: null, histories: {}, replaysArchive: false };
  writeFileSync(files.record, JSON.stringify(earlier));
  // Without its daemon, the member replays nothing by itself.
  await db3.start('tenure-etcd', 'serve-machine');
  renameSync(repository, `${repository}.away`);
  expect(await refused(db3, 'recover', ...FORCE)).toMatch(
    /^Continuing.*archive cannot be read.*--ignore-archive/s,
  );
  renameSync(`${repository}.away`, repository);
  await losePowerAt('[3/6]');
  const revised = JSON.parse(readFileSync(files.record, 'utf8'));
  expect(revised).toEqual({ ...record, done: revised.done });
  await db3.powerOn();
});

it('continues after a power loss in each step, and ends with the archived rows and its own passwords', async () => {
  for (const point of ['[3/6]', '[4/6]', '[5/6]', '[6/6]']) {
    // The last step waits for HAProxy, so the command cannot finish before it is killed.
    await db3.stop('haproxy.cfg');
    await losePowerAt(point);
    await db3.powerOn();
  }
  expect(succeeded(await db3.run('recover', ...FORCE))).toMatch(
    /^Continuing.*db3 is the primary.*tenurectl rotate.*tenurectl join/s,
  );
  await guarantee('lost commit', () => hasRows(db3, ARCHIVED));
  await db3.values(insert('recovered'), PORTS.primary);
  expect(succeeded(await db3.ctl('token', 'list'))).toContain('grafana');
  expect(succeeded(await db3.ctl('show-config'))).toContain('work_mem: 13MB');
  expect(await db3.etcdRoles()).toEqual({ db3: 'leader' });
  expect(setAsideOn(db3)).not.toEqual([]);
});

it('stops two machines that return together before PostgreSQL starts, without any tenure-machine', async () => {
  const control = () =>
    [db1, db2].map(({ layout }) =>
      readFileSync(join(layout.databases, 'shop/global/pg_control'), 'hex'),
    );
  const before = control();
  await db3.stop('serve-machine');
  await Promise.all([db1, db2].map((one) => one.start('haproxy.cfg', 'tenure-etcd', 'main.yml')));
  await Promise.all([db1.stopped(), db2.stopped()]);
  await guarantee('two writers', () => expect(control()).toEqual(before));
  expect(readFileSync(db2.layout.removed, 'utf8')).toMatch(/recovered on db3.*tenurectl leave/);
  await hasRows(db3, [...ARCHIVED, 'recovered']);
});
