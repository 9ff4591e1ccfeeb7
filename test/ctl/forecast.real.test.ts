/** `switchover --dry-run` and `why` against a real cluster: what they predict is what then happens. */
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { SwitchoverPlan } from '../../src/protocol/switchover-plan.ts';
import { CHECKOUT, Cluster, Lab } from '../support/lab/index.ts';

const EVENTUALLY = { timeout: 45_000, interval: 250 };
const PLAN = '/api/db/switchover/plan';
let lab: Lab;
let cluster: Cluster;

/** The members share one installation, but each has further libraries of its own. */
const librariesOf = (member: string): string => lab.path(`libraries-${member}`);

beforeAll(async () => {
  lab = Lab.open();
  // `why` has to run before the lease of the killed leader expires.
  const dcs = { ttl: 25, retry_timeout: 5 };
  cluster = await Cluster.create(lab, { scope: 'shop', haproxy: false, dcs });
  for (const [index, node] of cluster.nodes.entries())
    node.configure({
      tags: { failover_priority: index + 1 },
      postgresql: { parameters: { dynamic_library_path: `$libdir:${librariesOf(node.name)}` } },
    });
  await cluster.node('n1').start();
  await cluster.waitForPrimary();
  await Promise.all(cluster.others('n1').map((node) => node.start()));
  await cluster.healthy();
}, 150_000);
afterAll(() => lab?.close());

async function tenurectl(
  ...args: string[]
): Promise<{ exitCode: number | undefined; stdout: string; stderr: string }> {
  const options = { reject: false, input: '', timeout: 60_000 };
  const { exitCode, stdout, stderr } = await execa(
    join(CHECKOUT, 'bin', 'tenurectl'),
    args,
    options,
  );
  return { exitCode, stdout, stderr };
}

const ctl: typeof tenurectl = (...args) => tenurectl('-c', cluster.node('n2').configFile, ...args);
const why = async (...args: string[]): Promise<unknown> =>
  JSON.parse((await ctl('why', '-f', 'json', ...args)).stdout);

async function plan(): Promise<SwitchoverPlan> {
  const { json } = await cluster.node('n2').rest(PLAN, { deadlineMs: 15_000 });
  return json as SwitchoverPlan;
}

async function setPause(pause: boolean): Promise<void> {
  expect(await ctl(pause ? 'pause' : 'resume', '--wait')).toMatchObject({ exitCode: 0 });
}

describe('switchover --dry-run', () => {
  async function expectSameRefusal(cause: string, ...options: string[]): Promise<void> {
    const dry = await ctl('switchover', '--dry-run', ...options);
    expect(dry).toMatchObject({ exitCode: 1, stderr: expect.stringContaining(cause) });
    const real = await ctl('switchover', '--force', ...options);
    const reason = dry.stderr.replace('Error: the switchover would be refused: ', '');
    expect(real).toMatchObject({ exitCode: 1, stdout: expect.stringContaining(reason) });
  }

  it('is refused like the real switchover in pause', async () => {
    await setPause(true);
    onTestFinished(() => setPause(false));
    await expectSameRefusal('in a paused state');
  });

  it('is refused like the real switchover when the candidate hangs', async () => {
    const hung = cluster.node('n3');
    hung.pause();
    await expectSameRefusal('n3 does not answer', '--candidate', 'n3').finally(() => hung.resume());
  });

  it('changes nothing, and names the member that the switchover then promotes', async () => {
    await expect.poll(plan, EVENTUALLY).toMatchObject({ possible: true, candidate: 'n3' });
    expect(await ctl('switchover', '--dry-run')).toMatchObject({
      exitCode: 0,
      stdout: expect.stringContaining('n1 would switch over to n3.'),
    });
    expect(await cluster.etcd.get('/service/shop/failover')).toBeUndefined();
    expect(await cluster.primaries()).toEqual(['n1']);
    expect(await ctl('switchover', '--force')).toMatchObject({ exitCode: 0 });
    expect((await cluster.healthy()).name).toBe('n3');
  });
});

it('reinit --wait fails with the cause of a failed clone, and succeeds once that is gone', async () => {
  const { name, dataDir } = await cluster.healthy();
  const standby = name === 'n1' ? 'n2' : 'n1';
  const unreadable = join(dataDir, 'pg_hba.conf.orig');
  writeFileSync(unreadable, '', { mode: 0 });
  const reinit = () => ctl('reinit', 'shop', standby, '--force', '--wait');
  const failed = await reinit().finally(() => rmSync(unreadable));
  expect(failed).toMatchObject({
    exitCode: 1,
    stdout: expect.not.stringContaining('completed'),
    stderr: expect.stringMatching(/Error: n\d was not reinitialized.*pg_hba\.conf\.orig/),
  });
  expect(await reinit()).toMatchObject({
    exitCode: 0,
    stdout: expect.stringMatching(/completed on: n\d$/),
  });
  await cluster.healthy();
});

describe('what only some members have', () => {
  it('the plans name unlogged tables and sequences', async () => {
    const leader = await cluster.healthy();
    await leader.query('CREATE DATABASE "my app"');
    const app = await leader.connect({ database: 'my app' });
    await app
      .query(
        'CREATE UNLOGGED TABLE carts (id serial PRIMARY KEY); CREATE UNLOGGED SEQUENCE visits; CREATE TABLE orders ()',
      )
      .finally(() => app.end());
    const names = 'unlogged sequences: "my app".public.carts, "my app".public.visits';
    const dryRun = async (...command: string[]) => {
      const { stdout, stderr } = await ctl(...command, '--dry-run');
      return stdout + stderr;
    };
    // The lab's only etcd shares its machine with every member.
    const drain = (member = '') => dryRun('drain', member, '--skip-etcd-check');
    expect.soft(await dryRun('switchover')).toContain(`${names}.`);
    expect.soft(await drain(leader.name)).toContain(`${names}.`);
    expect.soft(await dryRun('restart', '--rolling')).toContain(`${names}.`);
    expect.soft((await plan()).warnings).toEqual([expect.stringContaining(names)]);
    expect(await drain(cluster.others(leader.name)[0]?.name)).toMatch(/^(?!.*unlogged).*Dry run/s);
    await leader.query('DROP DATABASE "my app"');
  });

  it("a standby without an extension's library is reported and passed over", async () => {
    const leader = await cluster.healthy();
    const [complete = '', lacking = ''] = cluster.others(leader.name).map(({ name }) => name);
    const [{ lib } = { lib: '' }] = await leader.query<{ lib: string }>(
      "SELECT setting AS lib FROM pg_config WHERE name = 'PKGLIBDIR'",
    );
    const install = (member: string): void =>
      cpSync(join(lib, 'hstore.so'), join(librariesOf(member), 'hstore-2.so'));
    for (const member of [leader.name, complete]) install(member);
    onTestFinished(() => install(lacking));
    // Like TimescaleDB: every member has the control file, and the library's name has the version.
    await leader.query(`CREATE EXTENSION hstore;
      CREATE FUNCTION keys(hstore) RETURNS text[] LANGUAGE c STRICT AS 'hstore-2', 'hstore_akeys';
      ALTER EXTENSION hstore ADD FUNCTION keys(hstore)`);
    // No command asks the standby meanwhile, as before a failover.
    await expect
      .poll(() => cluster.etcd.get(`/service/shop/members/${lacking}`), EVENTUALLY)
      .toMatchObject({ value: expect.stringContaining('the library hstore-2') });
    // The leader reads that key in its next cycle.
    await expect
      .poll(async () => (await ctl('why')).stdout, EVENTUALLY)
      .toContain(`${lacking} lacks software that the data need`);

    const problem = /the library hstore-2 of the extension hstore \(in postgres\) is not installed/;
    const { stdout: report } = await ctl('doctor');
    expect.soft(report).toMatch(problem);
    expect.soft(report).toMatch(/apt install postgresql-\d+/);
    expect.soft(report).toContain('software.missing');
    expect((await ctl('switchover', '--dry-run', '--candidate', lacking)).stdout).toMatch(problem);
    expect((await ctl('switchover', '--force')).stdout).toContain(`switched over to "${complete}"`);
    expect(await (await cluster.healthy()).query("SELECT keys('a=>1')")).toEqual([{ keys: ['a'] }]);

    install(lacking);
    await expect
      .poll(async () => (await ctl('doctor')).stdout, EVENTUALLY)
      .toMatch(/Passed.*software/);
    await ctl('switchover', '--force', '--candidate', leader.name);
    expect((await cluster.healthy()).name).toBe(leader.name);
  }, 150_000);
});

describe('why', () => {
  it('takes members with or without a cluster name', async () => {
    expect(await why('n1')).toMatchObject([{ Member: 'n1', Role: 'replica', State: 'running' }]);
    expect(await why('shop', 'n1')).toMatchObject([{ Member: 'n1' }]);
    expect((await tenurectl('-d', cluster.etcd.hosts, 'why', 'shop')).stdout).toMatch(
      /n3 +\| primary/,
    );
    // If etcd takes over a second, the error also says that.
    const error = async (...args: string[]) => (await ctl('why', ...args)).stderr;
    await expect
      .poll(() => error('shop', 'n9'), EVENTUALLY)
      .toBe('Error: n9 is not a member of cluster shop');
    await expect
      .poll(() => error('n9'), EVENTUALLY)
      .toContain('n9 is not a member of cluster shop, and etcd has no');
  });

  it('shows every member while etcd is frozen', async () => {
    const etcd = cluster.etcd.member(0);
    etcd.pause();
    try {
      const [result, refused] = await Promise.all([ctl('why', 'shop', '-f', 'json'), plan()]);
      expect(result).toMatchObject({
        exitCode: 0,
        stderr: expect.stringMatching(/etcd.*the members that n2 last saw/),
      });
      expect(JSON.parse(result.stdout)).toMatchObject(
        cluster.nodes.map(({ name }) => ({ Member: name, Rule: expect.stringContaining('.') })),
      );
      expect(refused).toMatchObject({ error: 'no_store' });
    } finally {
      etcd.resume();
    }
  });

  it('shows the lease of a killed leader, and the member that then wins', async () => {
    const leader = await cluster.healthy();
    await expect
      .poll(async () => (await ctl('why')).stdout, EVENTUALLY)
      .toMatch(/Failover candidate: n2\n {2}n1 is eligible, but .*failover_priority 2/);
    await leader.killEverything();
    expect(await why()).toMatchObject([
      { Member: 'n1', Failover: expect.stringContaining('eligible, but n2') },
      { Member: 'n2', Failover: 'would win' },
      { Member: 'n3', State: 'unknown', Why: expect.stringMatching(/lease expires in \d+ s/) },
    ]);
    expect((await cluster.waitForPrimary({ not: leader.name })).name).toBe('n2');
  }, 120_000);
});
