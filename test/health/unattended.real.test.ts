/** Two database machines and a witness check themselves, without the time scale. The tests build on each other. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { isRaised } from '../../src/health/identity.ts';
import type { TrackedFinding } from '../../src/protocol/health.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../machines/site.ts';
import { binDir, Lab } from '../support/lab/index.ts';
import { run } from '../support/lab/run.ts';
import { ask, healthOn } from './machine-api.ts';

const SOON = { timeout: 120_000, interval: 2000 };
/** These depend on the test's machine, and on its having no backups. */
const STANDING = /^(backup\.not-configured|etcd\.version|disk\.)/;

describe('the checks in the daemons', { timeout: 600_000 }, () => {
  let lab: Lab;
  let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];

  const findings = async (on: TestMachine): Promise<TrackedFinding[]> =>
    (await healthOn(on)).findings.filter(({ id }) => !STANDING.test(id));
  const ids = async (on: TestMachine) => (await findings(on)).map(({ id }) => id);

  async function raisedDuring(work: () => Promise<unknown>): Promise<string[]> {
    const raised = new Set<string>();
    const note = async (on: TestMachine) => {
      for (const one of await findings(on).catch(() => []))
        if (isRaised(one)) raised.add(`${one.id}: ${one.problem}`);
    };
    const timer = setInterval(() => void Promise.all([db1, db2].map(note)), 3000);
    await work().finally(() => clearInterval(timer));
    return [...raised];
  }

  beforeAll(async () => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2, witness] = [machine('db1'), machine('db2'), machine('w')];
    await found([db1, db2, witness], '--pgbouncer');
  }, 400_000);
  afterAll(() => lab?.close());

  it('runs every check without being asked', async () => {
    for (const on of [db1, db2]) {
      await expect.poll(async () => (await healthOn(on)).unchecked, SOON).toEqual([]);
      await expect.poll(() => findings(on), SOON).toEqual([]);
    }
  });

  it("raises nothing under pgbench, and leaves nothing in PostgreSQL's log", async () => {
    const { host, user, password } = db1.login(PORTS.postgres);
    const env = {
      PGHOST: `${host}`,
      PGPORT: `${PORTS.postgres}`,
      PGUSER: `${user}`,
      PGPASSWORD: `${password}`,
    };
    const pgbench = (...args: string[]) =>
      run([join(binDir(), 'pgbench'), ...args, 'postgres'], { env, deadlineMs: 200_000 });
    await pgbench('-i', '-q', '-s', '2');
    const log = () =>
      readFileSync(join(db2.layout.root, 'tenure.log'), 'utf8').match(
        /\b(LOG|ERROR|FATAL): {2}(?!.*restart ?point).*/g,
      );
    const before = log();
    // A change of the configuration makes the costly checks run under the load.
    await db1.edit('-s', 'maximum_lag_on_failover=2097152');
    expect(await raisedDuring(() => pgbench('-n', '-c', '8', '-T', '45'))).toEqual([]);
    expect(before?.length).toBeGreaterThan(0);
    expect(log()).toEqual(before);
  });

  it('shows a dead witness in the status, the metric and doctor, since the same time', async () => {
    const { code, text } = await witness.tenurectl(['-c', witness.layout.machine, 'doctor']);
    expect([code, text]).toEqual([1, expect.stringContaining('ERROR failover.no-access')]);
    await witness.powerOff();
    const since = async (on: TestMachine) =>
      (await findings(on)).find(({ id }) => id === 'etcd.voter-down')?.since;
    await expect
      .poll(async () => ((await since(db1)) ?? 'none') === (await since(db2)), SOON)
      .toBe(true);
    expect(await ask(db2, '/metrics')).toMatch(/^tenure_finding\{.*id="etcd.voter-down".*\} 1$/m);
    expect((await db2.ctl('doctor')).text).toContain(`Since:   ${await since(db1)}`);
    await witness.powerOn();
    for (const on of [db1, db2]) await expect.poll(() => findings(on), SOON).toEqual([]);
  });

  it('raises nothing in a rolling restart, and in a drain with the machine off', async () => {
    const maintain = async () => {
      succeeded(await db1.ctl('restart', '--rolling', '--force'));
      // On loopback addresses, all voters seem to share one machine.
      succeeded(await db2.ctl('drain', 'db1', '--force', '--skip-etcd-check'));
      await db1.powerOff();
      await expect.poll(() => ids(db2), SOON).toContain('etcd.unreachable');
      expect((await db2.ctl('doctor')).text).toMatch(/^MAINTENANCE failover.drained on db1/m);
      await db1.powerOn();
      await expect
        .poll(async () => (await db2.ctl('undrain', 'db1')).text, SOON)
        .toContain('Success');
      await expect.poll(() => findings(db2), SOON).toEqual([]);
    };
    expect(await raisedDuring(maintain)).toEqual([]);
  });
});
