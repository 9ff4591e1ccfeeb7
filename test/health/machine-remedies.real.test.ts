/** The remedies that restart or change the machines of `init`: two database machines and a witness. */
import { copyFileSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { parse } from 'yaml';
import { clock } from '../../src/base/clock.ts';
import { validFromMs } from '../../src/base/net/certificates.ts';
import { editYaml, type Machine, readMachine } from '../../src/machines/settings.ts';
import { findProgram } from '../../src/machines/system/programs.ts';
import { obtainCertificate } from '../../src/machines/tls/renewal.ts';
import { ensureServerCertificate } from '../../src/machines/tls/server-certificate.ts';
import type { Finding } from '../../src/protocol/health.ts';
import { ADDRESS, storedText } from '../formats/fixtures.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../machines/site.ts';
import { connect, Lab, SCALED_TIME } from '../support/lab/index.ts';
import { startReceiver } from '../support/lab/receiver.ts';
import { type Repair, repairs as repairsBy, typeOn, untilFound } from './repairs.ts';

vi.mock('../../src/base/net/certificates.ts', { spy: true });
vi.setConfig({ testTimeout: 400_000, hookTimeout: 400_000 });

const HAPROXY = findProgram('haproxy') ?? 'haproxy';

let lab: Lab;
let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];

const doctor = () => db1.doctor();
const repairs = (id: string, repair: Repair) => repairsBy(doctor, id, repair);

/** Types on `machine` the remedy's steps for a machine that is gone for good, or the others. */
const on =
  (machine: TestMachine, isGone = false) =>
  (finding: Finding) =>
    typeOn(machine, {
      ...finding,
      remedy: finding.remedy.filter(({ text }) => text.includes('gone for good') === isGone),
    });

/** Replaces the program as a package manager does. */
function installHaproxy(): void {
  const path = join(lab.path('bin'), 'haproxy');
  copyFileSync(HAPROXY, `${path}.new`);
  renameSync(`${path}.new`, path);
}

/** While tenure-machine answers, `doctor` names the stopped service instead. */
async function withoutItsService(machine: TestMachine): Promise<void> {
  await machine.stop('serve-machine');
  onTestFinished(() => machine.start('serve-machine'));
  await untilFound(doctor, 'services.stopped');
}

beforeAll(async () => {
  lab = Lab.open();
  installHaproxy();
  vi.stubEnv('PATH', `${lab.path('bin')}:${process.env.PATH}`);
  const machine = siteIn(lab, SCALED_TIME);
  [db1, db2, witness] = [machine('db1'), machine('db2'), machine('w')];
  await found([db1, db2, witness]);
});
afterAll(async () => {
  vi.unstubAllEnvs();
  await lab?.close();
});

it('hba.session-excluded', async () => {
  await db1.edit('-s', 'tenure.client_networks=["127.1.0.0/16"]');
  const login = { ...db1.login(PORTS.postgres), localAddress: '127.1.2.3' };
  const session = await connect(login);
  onTestFinished(() => session.end());
  await repairs('hba.session-excluded', {
    cause: () => db1.edit('-s', 'tenure.client_networks=["127.2.0.0/16"]'),
  });
  await (await connect(login)).end();
});

it('notifications.failing', async () => {
  const receiver = await startReceiver();
  onTestFinished(async () => {
    await db1.run('secret', 'remove', 'notify-heartbeat');
    receiver.close();
  });
  const file = join(lab.folder, 'url');
  writeFileSync(file, receiver.url);
  receiver.answer = 404;
  await repairs('notifications.failing', {
    cause: async () =>
      succeeded(await db1.run('secret', 'set', 'notify-heartbeat', '--file', file)),
    edit: () => Object.assign(receiver, { answer: 200 }),
  });
});

it('settings.not-shared', () =>
  repairs('settings.not-shared', {
    cause: async () => {
      const rules = parse(succeeded(await db1.ctl('show-config'))).postgresql.pg_hba;
      await db1.edit('--no-check', '--add', 'postgresql.pg_hba=host all bob all reject');
      for (const { layout } of [db1, db2])
        await editYaml(layout.tenure, { 'postgresql.pg_hba': rules });
      succeeded(await db1.ctl('reload', 'shop', '--force'));
    },
  }));

it('services.outdated', () => repairs('services.outdated', { cause: installHaproxy }));

it('services.haproxy-rules', async () => {
  const { address, layout } = db2;
  const conflict = '\n    balance first';
  const earlier = storedText('0.3.0', 'etc/tenure/haproxy.cfg', layout.root).replaceAll(
    ADDRESS,
    address,
  );
  await repairs('services.haproxy-rules', {
    cause: async () => {
      await db2.stop('serve-machine', 'haproxy');
      writeFileSync(layout.haproxy, earlier.replace('listen primary', `$&${conflict}`));
      await db2.start('haproxy', 'serve-machine');
    },
    edit: () =>
      writeFileSync(layout.haproxy, readFileSync(layout.haproxy, 'utf8').replace(conflict, '')),
  });
  const role = () => db2.values('SELECT pg_is_in_recovery()', PORTS.primary);
  await expect.poll(role, { timeout: 60_000 }).toEqual([false]);
});

/** Gives db2 a certificate that is not valid yet, while its tenure-machine is stopped. */
async function inTheFuture(renew: (machine: Machine) => Promise<unknown>): Promise<void> {
  await db2.stop('serve-machine');
  const machine = await readMachine(db2.layout);
  const future = Date.now() + 60 * 86_400_000;
  const wall = vi.spyOn(clock, 'wall').mockReturnValue(new Date(future));
  // Only 0.6.0 issued such certificates. Their validity began five minutes before the issue.
  const start = vi.mocked(validFromMs).mockReturnValue(future - 300_000);
  await renew(machine).finally(() => {
    wall.mockRestore();
    start.mockReset();
  });
}

it('certificates.not-yet-valid', () =>
  repairs('certificates.not-yet-valid', {
    cause: () => inTheFuture(ensureServerCertificate),
    type: on(db2),
  }));

it('certificates.rejected', () =>
  repairs('certificates.rejected', {
    cause: async () => {
      const { name, layout } = db2;
      await inTheFuture(async (machine) =>
        writeFileSync(layout.cert, await obtainCertificate(machine, layout)),
      );
      await db1.ctl('reload', 'shop', name, '--force');
    },
    type: on(db2),
  }));

it('etcd.voter-down', async () => {
  await withoutItsService(witness);
  await repairs('etcd.voter-down', {
    cause: () => witness.stop('tenure-etcd'),
    type: on(witness),
  });
});

it('failover.member-down, for a daemon that is stopped', async () => {
  await withoutItsService(db2);
  await repairs('failover.member-down', { cause: () => db2.stop('bin/tenure'), type: on(db2) });
});

it('certificates.rotation-unfinished', () =>
  repairs('certificates.rotation-unfinished', {
    cause: () => db1.runUntil(['rotate', '--force'], (text) => /^Sending/m.test(text)),
    leaves: ['certificates.two-authorities'],
  }));

it('certificates.two-authorities', () => repairs('certificates.two-authorities', {}));

it('failover.member-down, for a machine that is gone', () =>
  repairs('failover.member-down', {
    cause: () => db2.powerOff(),
    type: on(db1, true),
    leaves: ['failover.no-candidate', 'failover.single-copy'],
  }));
