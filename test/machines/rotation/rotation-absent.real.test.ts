/** `tenurectl rotate` that is repeated, and with machines that join, are off or were removed. Each test builds on the previous one. */

import type pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Lab, SCALED_TIME } from '../../support/lab/index.ts';
import { logs } from '../etcd/etcd-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';
import {
  expectEtcdToReject,
  expectStreaming,
  findings,
  keyOf,
  logIn,
  open,
  passwordsOf,
  read,
  rotate,
  SOON,
} from './rotation-site.ts';

const STARTED = 'SELECT pg_postmaster_start_time()';
const REFUSED = expect.stringMatching(/authentication failed/);
const APP = { user: 'app', password: 'app' };

let lab: Lab;
let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];
let started: unknown;

beforeAll(() => {
  lab = Lab.open();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, db2, witness] = [machine('db1'), machine('db2'), machine('witness')];
});
afterAll(() => lab.close());

const stateOf = (client: pg.Client): Promise<string> =>
  client.query('SELECT 1').then(
    () => 'open',
    () => 'ended',
  );

describe('a rotation', { timeout: 360_000 }, () => {
  it('works on one machine, and admits others while both CAs are valid', async () => {
    const token = await found([db1], '--pgbouncer');
    started = await db1.values(STARTED);
    expect(await rotate(db1)).toContain('no voter to spare');
    const refused = await db2.run('join', db1.contact, '--token', token, ...db2.identity);
    expect(refused.text).toContain('the token is not valid');
    await db2.join(db1, await db1.newToken());
    await expect.poll(() => read(db2.layout.caCert), SOON).toBe(read(db1.layout.caCert));
  });

  it('replaces the passwords and the CA that leaked since the first', async () => {
    const leaked = { password: passwordsOf(db1).superuser };
    const caKey = () => read(`${db2.layout.nextTls}/ca.key`);
    const leakedKey = caKey();
    const text = await rotate(db2);
    for (const machine of [db1, db2])
      for (const port of [PORTS.postgres, PORTS.pgbouncer])
        expect(await logIn(machine, port, leaked)).toEqual(REFUSED);
    expect(caKey()).not.toBe(leakedKey);
    expect(text).toContain('Success: the passwords are replaced, and both CAs are valid\n');
    expect(text).not.toContain('Warning');
  });

  it("ends PgBouncer's sessions of Tenure's roles, or names them, and ends no other", async () => {
    await db1.values("CREATE ROLE app LOGIN PASSWORD 'app'");
    await expect.poll(() => logIn(db2, PORTS.pgbouncer, APP), SOON).toBe('accepted');
    const alone = await open(db1, PORTS.pgbouncer, {});
    const beside = await open(db2, PORTS.pgbouncer, {});
    const app = await open(db2, PORTS.pgbouncer, APP);
    const text = await rotate(db1, '--passwords');
    // PgBouncer uses the keys of the latest login for all clients of the role.
    for (const machine of [db1, db2]) await machine.values('SELECT 1', PORTS.pgbouncer);
    expect([await stateOf(alone), await stateOf(app)]).toEqual(['ended', 'open']);
    const isNamed = /Warning: .*PgBouncer on db2.*systemctl restart tenure-pgbouncer/.test(text);
    expect(await stateOf(beside)).toBe(isNamed ? 'open' : 'ended');
    await Promise.all([beside.end(), app.end()]);
  });

  it('names a standby that still accepts a previous password, and later ends its sessions', async () => {
    const leaked = { password: passwordsOf(db1).superuser };
    await db1.edit('-s', 'synchronous_mode=off');
    await db2.values('SELECT pg_wal_replay_pause()');
    await expect.poll(() => rotate(db1, '--dry-run'), SOON).toContain('db2 replays WAL late');
    expect(await rotate(db1, '--passwords')).toContain(
      'Success: the passwords are replaced, except on db2',
    );
    const session = await open(db2, PORTS.postgres, leaked);
    await session.query('SELECT pg_wal_replay_resume()').catch(() => undefined);
    await expect.poll(() => stateOf(session), SOON).toBe('ended');
    expect(await logIn(db2, PORTS.postgres, leaked)).toEqual(REFUSED);
  });

  it('fails if a previous password logs in regardless', async () => {
    const rule = 'postgresql.pg_hba=hostssl all rewinder all trust';
    await db1.edit('--add', rule);
    const { code, text } = await db1.run('rotate', '--passwords', '--force');
    expect(text).toMatch(/Error: .*PostgreSQL on db1 accepts the previous password of rewinder/);
    expect([code, text.includes('Success')]).toEqual([1, false]);
    await db1.edit('--remove', rule, '-s', 'synchronous_mode=quorum');
  });

  it('admits a witness through a machine that joined meanwhile', async () => {
    await db2.admit(await db2.newToken(), witness);
    await expect.poll(() => read(witness.layout.caCert), SOON).toBe(read(db1.layout.caCert));
  });

  it('sets the passwords again in data from before the rotation', async () => {
    const rewinder = () =>
      logIn(db1, PORTS.postgres, { user: 'rewinder', password: passwordsOf(db1).rewind });
    await db1.stop('serve-machine');
    await db1.values("ALTER ROLE rewinder PASSWORD 'earlier'");
    await db1.values('ALTER ROLE rewinder RESET ALL');
    expect(await rewinder()).toContain('password authentication failed');
    await db1.start('serve-machine');
    await expect.poll(rewinder, SOON).toBe('accepted');
  });

  it('refuses while a running machine cannot take part', async () => {
    await db2.stop('serve-machine');
    await expect(rotate(db1, '--finish')).rejects.toThrow(
      'db2: it runs, but its tenure-machine does not answer',
    );
  });

  it('lets a machine catch up that was off at the end', async () => {
    const former = keyOf(db2);
    await db2.powerOff();
    await rotate(db1, '--passwords');
    expect(await rotate(db1, '--finish')).toContain('db2 is off. It catches up');
    await db2.powerOn();
    await expectStreaming(db1, 1);
    for (const machine of [witness, db2]) await expectEtcdToReject(machine, former);
    expect(passwordsOf(db2)).toEqual(passwordsOf(db1));
    expect(read(db2.layout.caKey)).toBe(read(db1.layout.caKey));
  });

  it('tells a machine that missed all of it to join again', async () => {
    const advice = 'run tenurectl member remove db2 on another machine';
    await db2.powerOff();
    await rotate(db1);
    expect(await rotate(db1, '--finish')).toContain(advice);
    await db2.powerOn();
    await logs(db2, advice);
    for (const { text } of await Promise.all([db2.ctl('list'), db2.run('member', 'list')]))
      expect(text).toContain(advice);
    expect(await findings(db1)).toContain('certificates.locked-out');
    expect(succeeded(await db1.run('member', 'remove', 'db2', '--force'))).toContain(
      'tenurectl rotate',
    );
    expect(await db1.values(STARTED)).toEqual(started);
  });
});
