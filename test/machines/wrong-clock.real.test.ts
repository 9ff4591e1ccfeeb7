/**
 * Two database machines and a witness, whose programs of Tenure have clocks that the tests step. The machines are in a
 * time zone east of UTC. Each test continues where the previous one ended.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { untilFound } from '../health/repairs.ts';
import { CHECKOUT, Lab, SCALED_TIME, waitFor } from '../support/lab/index.ts';
import { etcdctl, PATIENTLY } from './etcd/etcd-site.ts';
import { found, siteIn, succeeded, TestMachine } from './site.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 400_000 });

const DAY_MS = 86_400_000;

let lab: Lab;
let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];

const clockFile = (name: string): string => join(lab.path('clocks'), name);
const stepClock = ({ name }: TestMachine, ms: number): void =>
  writeFileSync(clockFile(name), `${ms}`);
const clockFindings = async () =>
  (await db2.doctor()).findings.filter(({ id }) => id === 'timing.clock');
const backupState = async () =>
  JSON.parse(await etcdctl(db2, 'get', '/service/shop/tenure/backup', '--print-value-only'));
const takeBackup = async (type: string): Promise<string | undefined> =>
  /Backup (\S+) created/.exec(succeeded(await db1.ctl('backup', 'create', '--type', type)))?.[1];

beforeAll(async () => {
  lab = Lab.open();
  const addressed = siteIn(lab);
  const machine = (name: string): TestMachine =>
    new TestMachine(lab, name, addressed(name).address, {
      ...SCALED_TIME,
      TZ: 'EAST-13',
      NODE_OPTIONS: `--import ${join(CHECKOUT, 'scripts/chaos/wall-clock.mjs')}`,
      CHAOS_WALL_CLOCK: clockFile(name),
    });
  [db1, db2, witness] = [machine('db1'), machine('db2'), machine('witness')];
  await found([db1, db2, witness], '--backup-repository', lab.path('backups'));
  await waitFor(
    'the first verification',
    240_000,
    async () => (await backupState()).verified !== null,
    1000,
  );
});
afterAll(() => lab.close());

it('names backups in UTC', async () => {
  const { label, at } = (await backupState()).newestFull;
  const labelled = Date.parse(
    label.replace(/^(....)(..)(..)-(..)(..)(..)F$/, '$1-$2-$3T$4:$5:$6Z'),
  );
  expect(Math.abs(at - labelled)).toBeLessThan(600_000);
});

it("starts, renews and drops nothing while the primary's clock is ahead, and names that clock", async () => {
  const tomorrow = new Date(Date.now() + DAY_MS).toISOString();
  succeeded(await db2.ctl('switchover', '--candidate', 'db2', '--scheduled', tomorrow, '--force'));
  const observe = async () => ({
    switchover: await etcdctl(db2, 'get', '/service/shop/failover', '--print-value-only'),
    certificates: [db1.layout.cert, db1.layout.serverCert].map((one) => readFileSync(one, 'utf8')),
    backups: await backupState().then(({ results, job }) => ({ results, job })),
  });
  const before = await observe();
  expect(before.switchover).toContain('scheduled_at');

  stepClock(db1, 60 * DAY_MS);
  const named = await untilFound(() => db2.doctor(), 'timing.clock').catch(String);
  expect(await observe()).toEqual(before);
  expect(named).toMatchObject({
    member: 'db1',
    problem: 'The clock of db1 is 60 days ahead of those of the other machines.',
  });
  // This machine admits the applicant, and its clock is past the token's end.
  const applicant = ['join', db1.contact, '--token', await db2.newToken(), '--dry-run'];
  const db3 = new TestMachine(lab, 'db3', db1.address.replace(/\d+$/, '9'), {});
  succeeded(await db3.run(...applicant, ...db3.identity));

  stepClock(db1, 0);
  await expect.poll(clockFindings, PATIENTLY).toEqual([]);
  expect(await observe()).toEqual(before);
});

it('names the clock of a witness', async () => {
  stepClock(witness, -3 * 3_600_000);
  await expect
    .poll(clockFindings, PATIENTLY)
    .toMatchObject([{ member: 'witness', problem: expect.stringContaining('3 hours behind') }]);
  stepClock(witness, 0);
});

it('goes on taking backups after a label that is years ahead, and they restore', async () => {
  // pgBackRest keeps this trace of every backup, also of one that has expired.
  const history = join(lab.path('backups'), 'backup/shop/backup.history/2040');
  mkdirSync(history);
  writeFileSync(join(history, '20400601-120000F.manifest.gz'), '');
  const full = await takeBackup('full');
  expect(full).toMatch(/^20400601-12\d{4}F$/);
  expect(await takeBackup('incr')).toMatch(new RegExp(`^${full}_.*I$`));
  const next = await takeBackup('full');
  writeFileSync(join(history, `${next}_20400701-120000I.manifest.gz`), '');
  expect(await takeBackup('incr')).toMatch(new RegExp(`^${next}_20400701-12\\d{4}I$`));
  succeeded(await db1.ctl('backup', 'verify'));
  expect(Math.abs((await backupState()).verified.at - Date.now())).toBeLessThan(600_000);
});
