/** The arm64 .deb, whose Node.js runs under QEMU. Each test builds on the previous one. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { joinThrough, primaryBehind, stopAtFirstFailure } from '../containers/cluster-checks.ts';
import { type Machine, Machines } from '../containers/machines.ts';
import { Tutorial } from '../containers/tutorial.ts';
import { expectCodeCaches, expectSwitchover, released } from './release.ts';

const machines = new Machines(undefined, {
  system: { image: 'tenure-test/arm64', flags: [], upload: released('*_arm64.deb') },
});
const tutorial = new Tutorial(machines);
const db = (number: number): Machine => machines.get(`db${number}`);

beforeAll(() => machines.boot(2));
afterAll(() => machines.remove());
stopAtFirstFailure(machines, tutorial);

it('installs, and makes its code caches', async () => {
  await tutorial.install();
  await expectCodeCaches(db(1), 'arm64');
});

it('runs init and join', async () => {
  // Unlike the tutorial's cluster, this one spares the emulator the backups and PgBouncer.
  await db(1).run(`sudo tenurectl init --scope shop --address ${db(1).address} --stop-postgresql`);
  // Under emulation, the default rate of probes keeps a processor busy.
  await db(1).run(
    'sudo tenurectl edit-config --force --no-check --no-wait -s tenure.takeover_after=9s -s tenure.standby_timeout=20s',
  );
  expect(await joinThrough(db(1), db(2))).toContain('db2 is a streaming standby');
  expect(await primaryBehind(db(2))).toBe(db(1).address);
  const daemon = '/proc/$(systemctl show --value -p MainPID tenure@main)';
  expect(await db(1).run(`sudo cat ${daemon}/maps`)).toContain('aarch64-linux-gnu/libc.so');
});

it('switches over, and loses no row', () => expectSwitchover(db(1), db(2)));
