/** `tenurectl rotate` on three machines with PgBouncer, under a writer. Each test builds on the previous one. */
import { readdirSync, writeFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, guarantee, Lab, SCALED_TIME, SteadyWriter } from '../../support/lab/index.ts';
import { etcdctl } from '../etcd/etcd-site.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';
import {
  expectEtcdToReject,
  expectStreaming,
  findings,
  httpStatus,
  keyOf,
  logIn,
  open,
  passwordsOf,
  read,
  rotate,
  rotateUntil,
  SOON,
} from './rotation-site.ts';

const APP = { user: 'app', password: 'app' };
const ACTION =
  /^(Preparing|Sending|Restarting|Changing (the|to new)|Ending|Trying|Removing|The new \w+ work)/;
const WALSENDERS = 'SELECT pid FROM pg_stat_replication ORDER BY 1';

let lab: Lab;
let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];
let writer: SteadyWriter | undefined;
let formerCa: string;

beforeAll(() => {
  lab = Lab.open();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
});
afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

/** Kills the command once at every action, and runs it again on the next machine. */
async function rotateWithKills(...more: string[]): Promise<string> {
  const seen = new Set<string>();
  const isNew = (line: string): boolean => ACTION.test(line) && seen.size < seen.add(line).size;
  for (;;)
    for (const machine of [db2, db3, db1]) {
      const text = await rotateUntil(machine, more, isNew);
      if (text === null) continue;
      expect(seen.size).toBeGreaterThanOrEqual(6);
      return text;
    }
}

const appWith = (ca: string): Promise<string[]> =>
  Promise.all(
    [PORTS.primary, PORTS.replicas, PORTS.pgbouncer].map((port) =>
      logIn(db2, port, { ...APP, ssl: { ca } }),
    ),
  );

describe('a rotation', { timeout: 480_000 }, () => {
  it('starts from machines that joined after a password was changed by hand', async () => {
    const token = await found([db1], '--pgbouncer');
    const { tenure } = db1.layout;
    await db1.values("ALTER ROLE replicator PASSWORD 'by-hand'");
    writeFileSync(
      tenure,
      `# mine\n${read(tenure).replace(passwordsOf(db1).replication, 'by-hand')}`,
    );
    succeeded(await db1.ctl('reload', 'shop', '--force'));
    await db1.admit(token, db2, db3);
    expect(passwordsOf(db3).replication).toBe('by-hand');
    // As an earlier release wrote it.
    await db3.stop('haproxy');
    writeFileSync(db3.layout.haproxy, read(db3.layout.haproxy).replace(/ crt \S+/g, ''));
    await db3.start('haproxy');
    // With that number, tenure-machine migrates the file, and only the running process lacks the certificate.
    writeFileSync(
      db3.layout.haproxy,
      read(db3.layout.haproxy).replace(/(?<=proc\.rules int\()\d+/, '6'),
    );
    expect(await rotate(db1, '--dry-run')).toContain('Reloads HAProxy on db3,');
    await db1.values("CREATE ROLE app LOGIN PASSWORD 'app'");
    await db1.values('GRANT ALL ON SCHEMA public TO app');
    succeeded(await db1.ctl('token', 'create', 'alice', '--role', 'viewer'));
    succeeded(await db1.run('secret', 'set', 'hook', '--file', db1.layout.request));
    const ssl = { rejectUnauthorized: false };
    writer = await SteadyWriter.start({ ...db2.login(PORTS.primary), ...APP, ssl, everyMs: 100 });
  });

  it('replaces the passwords and ends their sessions, although it is killed at every step', async () => {
    const former = passwordsOf(db2);
    const logins = [
      { password: former.superuser },
      { user: 'replicator', password: former.replication },
      { user: 'rewinder', password: former.rewind },
      { user: 'tenure_pgbouncer', password: former.pgbouncer },
    ];
    const walsenders = await db1.values(WALSENDERS);
    const replication = { ...logins[1], replication: 'true' };
    const sessions = await Promise.all(
      [...logins, replication].flatMap((one) => [
        open(db2, PORTS.primary, one),
        open(db2, PORTS.postgres, one),
      ]),
    );
    formerCa = read(db1.layout.caCert);
    expect(await rotateWithKills()).toContain('a removed machine can still read and write etcd');
    for (const session of sessions) await expect(session.query('SHOW port')).rejects.toThrow();
    for (const login of logins)
      expect(await logIn(db2, PORTS.primary, login)).toContain('password authentication failed');
    for (const machine of [db1, db2, db3]) {
      const status = (password: string) =>
        httpStatus(machine, PORTS.rest, '/config', { auth: `admin:${password}` });
      expect([await status(former.api), await status(passwordsOf(db1).api)]).toEqual([401, 200]);
    }
    expect(await db1.values(WALSENDERS)).toEqual(walsenders);
    expect(read(db1.layout.tenure)).toMatch(/^# mine/);
  });

  it('serves applications with either file until the operator ends the period', async () => {
    const both = read(db1.layout.caCert);
    const accepted = ['accepted', 'accepted', 'accepted'];
    const formerKey = keyOf(db3);
    expect([await appWith(formerCa), await appWith(both)]).toEqual([accepted, accepted]);
    expect(await findings(db1)).toEqual(['certificates.two-authorities']);
    expect(await rotateWithKills('--finish')).toMatch(/stay valid: alice.*unchanged: hook/s);
    expect(await appWith(both)).toEqual(accepted);
    expect(await appWith(formerCa)).not.toContain('accepted');
    for (const machine of [db1, db2, db3]) await expectEtcdToReject(machine, formerKey);
    expect(keyOf(db3).key).not.toBe(formerKey.key);
    expect(readdirSync(db3.layout.tls)).not.toContain('next');
    expect(succeeded(await db3.run('secret', 'list'))).toContain('hook');
    expect(await findings(db1)).toEqual([]);
  });

  it('has caused no failover and no failed write, and standbys can reconnect', async () => {
    expect(await etcdctl(db1, 'get', '/service/shop/leader', '--print-value-only')).toBe('db1');
    expect(await db1.values('SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)::int')).toEqual([
      1,
    ]);
    expect(writer?.lastError).toBe('none');
    await db1.values('SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_replication');
    await expectStreaming(db1, 2);
  });

  it('survives the loss of the primary while the passwords change, and loses no row', async () => {
    const former = passwordsOf(db1).replication;
    await rotateUntil(db2, ['--passwords'], () =>
      [db1, db2, db3].some((one) => passwordsOf(one).replication !== former),
    );
    await db1.powerOff();
    await writer?.acknowledges(5, SOON.timeout);
    expect(await rotate(db3, '--passwords')).toContain('db1 is off. It catches up if it returns.');
    await rotate(db3, '--passwords');
    await db1.powerOn();
    await expectStreaming(db2, 2);
    expect(passwordsOf(db1)).toEqual(passwordsOf(db2));
    await writer?.stop();
    const client = await connect(db2.login(PORTS.primary));
    const missing = await writer?.missing(client).finally(() => client.end());
    await guarantee('lost commit', () => expect(missing).toEqual([]));
  });
});
