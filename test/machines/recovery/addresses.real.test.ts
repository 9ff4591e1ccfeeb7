/** Two database machines and a witness get new addresses. Each test builds on the previous one. */
import { appendFileSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { isReachable } from '../../../src/base/net/accepts.ts';
import { readDatabase } from '../../../src/machines/etcd/database-file.ts';
import { guarantee, Lab } from '../../support/lab/index.ts';
import { dataDirOf, etcdctl, hasVoters, PATIENTLY } from '../etcd/etcd-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';
import { CREATE, FORCE, hasRows, insert, killAt, LIMIT_MS, refused } from './recovery-site.ts';

vi.setConfig({ testTimeout: LIMIT_MS, hookTimeout: LIMIT_MS });

let lab: Lab;
let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];
let copiedAt: number;

const at = (host: number): string => db1.address.replace(/\d+$/, String(host));
const cloneTime = (): number =>
  statSync(join(db2.layout.databases, 'shop/base/1/PG_VERSION')).mtimeMs;

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2, witness] = [machine('db1'), machine('db2'), machine('witness')];
  await found([db1, db2, witness], '--pgbouncer');
  await db1.values(CREATE);
  appendFileSync(db2.layout.tenure, '# an edit\n');
  copiedAt = cloneTime();
});
afterAll(() => lab.close());

it("reads the current keys from etcd's file, and rejects a damaged one", async () => {
  const large = 'ü'.repeat(20_000);
  for (const line of ['put /x/a old', 'put /x/b gone', `put /x/a ${large}`, 'del /x/b'])
    await etcdctl(db1, ...line.split(' '));
  const file = () => readFileSync(join(dataDirOf(db1), 'member/snap/db'));
  await expect
    .poll(() => readDatabase(file(), '/x/').kvs, PATIENTLY)
    .toMatchObject([{ key: '/x/a', value: large, leaseId: null }]);
  expect(() => readDatabase(file().fill(0, 8192), '/x/')).toThrow(/damaged/);
});

it('moves one machine while the cluster runs, also after an interruption', async () => {
  expect(await refused(db1, 'member', 'set-address', db2.address, ...FORCE)).toMatch(
    /db2 has the address.*db1 is the primary/s,
  );
  const command = ['member', 'set-address', at(12), ...FORCE];
  await killAt(db2, command, '[3/5]');
  expect(succeeded(await db2.run(...command))).toContain('db2 is a streaming standby');
  Object.assign(db2, { address: at(12) });
  await db2.values(insert('one moved'), PORTS.pgbouncer);
  await hasRows(db2, ['one moved']);
  await hasVoters(db2, 3);
});

it('does not recover beside a paused primary, or on the survivor with less WAL', async () => {
  succeeded(await db1.ctl('edit-config', '--force', '-s', 'failsafe_mode=true'));
  await db2.stop('main.yml');
  await db1.values(insert('only on db1'));
  succeeded(await db1.ctl('pause'));
  for (const { layout } of [db1, db2])
    await expect
      .poll(() => readFileSync(join(layout.lib, 'etcd-keys.json'), 'utf8'), PATIENTLY)
      .toContain('pause');
  await Promise.all([db2.stop('tenure-etcd'), witness.stop('tenure-etcd')]);
  expect(await refused(db2, 'recover', ...FORCE)).toMatch(
    /db1 still runs as the primary.*db1 has the most WAL/s,
  );
});

it("moves all machines, without etcd's data and without a clone", async () => {
  const all = [db1, db2, witness];
  await Promise.all(all.map((one) => one.powerOff()));
  for (const one of all) {
    rmSync(one.layout.etcdData, { recursive: true });
    await one.powerOn();
  }
  for (const { address } of all)
    await expect.poll(() => isReachable(address, PORTS.machine), PATIENTLY).toBe(true);
  const command = [
    'recover',
    ...FORCE,
    '--address',
    all.map(({ name }, index) => `${name}=${at(21 + index)}`).join(),
  ];
  expect(succeeded(await db1.run(...command, '--dry-run'))).toMatch(
    /db1 is known to hold every.*from the copy.*The pause ends/s,
  );
  // After the second interruption, db1 answers only at its new address.
  for (const [step, rebooted] of [
    ['[2/6]', db2],
    ['[3/6]', db1],
  ] as const) {
    await killAt(db1, command, step);
    await rebooted.powerOff();
    await rebooted.powerOn();
    expect(await refused(db2, 'recover', ...FORCE)).toContain(
      'tenurectl recover on db1 has not finished',
    );
  }
  expect(succeeded(await db1.run(...command))).toContain('etcd: 3 voters');
  for (const [index, one] of all.entries()) Object.assign(one, { address: at(21 + index) });
  await expect
    .poll(() => db2.values('SELECT pg_is_in_recovery()', PORTS.pgbouncer), PATIENTLY)
    .toEqual([false]);
  await db2.values(insert('all moved'), PORTS.pgbouncer);
  await guarantee('lost commit', () => hasRows(db2, ['one moved', 'only on db1', 'all moved']));
  expect(cloneTime()).toBe(copiedAt);
  expect(readFileSync(db2.layout.tenure, 'utf8')).toContain('# an edit');
});

it("recovers a second time, in strict mode and from the daemon's files alone", async () => {
  succeeded(await db1.ctl('edit-config', '--force', '-s', 'synchronous_mode_strict=true'));
  await Promise.all([db1, db2, witness].map((one) => one.powerOff()));
  for (const name of ['etcd', 'etcd-keys.json'])
    rmSync(join(db2.layout.lib, name), { recursive: true });
  await db2.powerOn();
  expect(succeeded(await db2.run('recover', ...FORCE))).toMatch(
    /as the daemon of db2 last saved.*commits wait.*db2 is the primary/s,
  );
  await guarantee('lost commit', () => hasRows(db2, ['one moved', 'only on db1', 'all moved']));
  await Promise.all([db1.powerOn(), witness.powerOn()]);
  await Promise.all([db1.stopped(), witness.stopped()]);
  expect(readFileSync(witness.layout.removed, 'utf8')).toContain('recovered on db2');
});
