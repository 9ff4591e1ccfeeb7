/** Port 5001 on a cluster of `init` with two standbys and a delayed read-only member. The tests build on each other. */
import type pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { sendCancelRequest } from '../../support/lab/cancel.ts';
import { Lab } from '../../support/lab/index.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine } from '../site.ts';

const SOON = { timeout: 90_000, interval: 500 };
const QUERY_CANCELED = '57014';

describe('the reads of four machines', { timeout: 400_000 }, () => {
  let lab: Lab;
  let token: string;
  let machines: readonly [TestMachine, TestMachine, TestMachine, TestMachine];
  let [db1, db2, db3, reports] = [] as unknown as typeof machines;

  async function serverOf(session: pg.Client): Promise<TestMachine | undefined> {
    const { rows } = await session.query('SELECT host(inet_server_addr()) AS address');
    return machines.find(({ address }) => address === rows[0].address);
  }

  /** The servers of four new sessions. */
  async function readers(proxy = db1): Promise<string> {
    const names = [1, 2, 3, 4].map(async () => {
      const session = await proxy.connect(PORTS.replicas).catch(() => null);
      return session ? (await serverOf(session).finally(() => session.end()))?.name : 'refused';
    });
    return (await Promise.all(names)).sort().join();
  }

  const expectReaders = (names: string) => expect.poll(() => readers(), SOON).toBe(names);

  async function expectToCancel(session: pg.Client): Promise<void> {
    const server = await serverOf(session);
    const outcome = session.query('SELECT pg_sleep(60)').catch(({ code }) => code);
    const sleeping =
      "SELECT count(*)::int FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND application_name <> 'Tenure'";
    await expect.poll(() => server?.values(sleeping), SOON).toEqual([1]);
    await sendCancelRequest(session);
    expect(await outcome).toBe(QUERY_CANCELED);
  }

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    machines = [machine('db1'), machine('db2'), machine('db3'), machine('reports')];
    [db1, db2, db3, reports] = machines;
    await db1.setUp(...INIT);
    token = await db1.newToken('--uses', '3');
  }, 400_000);
  afterAll(() => lab.close());

  it('adds a delayed member that confirms no commit and gets no reads', async () => {
    const refused = await reports.run('join', db1.contact, '--token', token, '--delay', '1h');
    expect(refused.text).toContain('--delay needs --read-only');
    const [text] = await Promise.all([
      reports.join(db1, token, '--read-only', '--delay', '1h'),
      db1.admit(token, db2, db3),
    ]);
    expect(text).toContain('reports is a read-only standby');
    expect(text).toContain(`Reports:    ${reports.address}:${PORTS.postgres}`);
    await db1.values('CREATE TABLE orders (id serial)');
    const hasOrders = "SELECT to_regclass('orders') IS NOT NULL";
    await expect.poll(() => db2.values(hasOrders), SOON).toEqual([true]);
    expect(await reports.values(hasOrders)).toEqual([false]);
    expect(await db1.values('SHOW synchronous_standby_names')).toEqual([
      expect.stringMatching(/^ANY 1 \("?db2"?, ?"?db3"?\)$/),
    ]);
    await expect.poll(() => readers(reports), SOON).toBe('db2,db2,db3,db3');
    expect((await db1.ctl('switchover', '--candidate', 'reports', '--force')).code).toBe(1);
    expect((await db1.run('migrate-config', '--dry-run')).text).not.toContain('apply_delay');
  });

  it("spreads one client's sessions, and cancels a statement in each", async () => {
    await expectReaders('db2,db2,db3,db3');
    const sessions = [await db1.connect(PORTS.replicas), await db1.connect(PORTS.replicas)];
    expect(new Set(await Promise.all(sessions.map(serverOf)))).toEqual(new Set([db2, db3]));
    for (const session of sessions) await expectToCancel(session).finally(() => session.end());
  });

  it('takes the sessions from a lagging standby, and then uses the primary unless that is forbidden', async () => {
    const sessions = [await db1.connect(PORTS.replicas), await db1.connect(PORTS.replicas)];
    const holdBack = async (standby: TestMachine): Promise<void> => {
      await standby.values('SELECT pg_wal_replay_pause()');
      await db1.values('INSERT INTO orders DEFAULT VALUES');
    };
    await holdBack(db2);
    await db1.edit('-s', 'tenure.maximum_lag_on_reads=1s');
    await expectReaders('db3,db3,db3,db3');
    await holdBack(db3);
    await expectReaders('db1,db1,db1,db1');
    const fallback = await db1.connect(PORTS.replicas);
    await expectToCancel(fallback).finally(() => fallback.end());
    const areClosed = () => sessions.every(({ connection }) => connection.stream.destroyed);
    await expect.poll(areClosed, SOON).toBe(true);

    await db1.edit('-s', 'tenure.reads_on_primary=false');
    await expectReaders('refused,refused,refused,refused');
    for (const standby of [db2, db3]) await standby.values('SELECT pg_wal_replay_resume()');
    await db1.edit('-s', 'tenure.reads_on_primary=true', '-s', 'tenure.maximum_lag_on_reads=30s');
    await expectReaders('db2,db2,db3,db3');
  });

  it('reads from the primary while both standbys are stopped', async () => {
    await Promise.all([db2, db3].map((one) => one.stop('main.yml')));
    await expectReaders('db1,db1,db1,db1');
    await Promise.all([db2, db3].map((one) => one.start('main.yml')));
    await expectReaders('db2,db2,db3,db3');
  });

  it('does not wait for the delay in a rolling restart, a drain or doctor', async () => {
    const limits = ['--force', '--timeout', '90'];
    await db1.edit('-p', 'max_locks_per_transaction=200');
    succeeded(await db1.ctl('restart', '--rolling', '--pending', ...limits));
    expect(await reports.values('SHOW max_locks_per_transaction')).toEqual(['200']);
    expect(await reports.values('SELECT status FROM pg_stat_wal_receiver')).toEqual([]);
    // All of etcd's members run on this host.
    succeeded(await db1.ctl('drain', 'reports', '--skip-etcd-check', ...limits));
    const direct = succeeded(await db1.run('connection', '--direct', '--driver', 'libpq'));
    expect(direct).toContain(`${db2.address}:`);
    expect(direct).not.toContain(`${reports.address}:`);
    succeeded(await db1.ctl('undrain', 'reports', ...limits));
    const findings = async () =>
      (await db1.doctor()).findings.filter(
        (one) => one.id !== 'etcd.version' && JSON.stringify(one).includes('reports'),
      );
    await expect.poll(findings, { ...SOON, timeout: 30_000 }).toEqual([]);
    await expect.poll(() => readers(), SOON).toMatch(/^db1,db1,(db[23]),\1$/);
  });
});
