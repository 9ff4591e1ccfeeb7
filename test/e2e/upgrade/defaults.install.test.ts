/** A cluster whose files choose nothing, and two linked sites, are updated from the previous release and go back to it. */

import { readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import type { DoctorReport } from '../../../src/ctl/doctor/with-history.ts';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { found, succeeded, TestMachine } from '../../machines/site.ts';
import { isWritable, twoSites, valuesOn, writerOn } from '../../machines/sites/distant-sites.ts';
import { siteFindings } from '../../machines/sites/guide.ts';
import { CHECKOUT, Cluster, Lab, type Node, SteadyWriter } from '../../support/lab/index.ts';
import { canCreateNamespaces } from '../../support/lab/namespaces.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';
import { everyRow } from '../cluster/rows.ts';

const previous = /bb2eae79=([^:]+)/.exec(process.env.TENURE_TEST_PREVIOUS ?? '')?.[1];
if (!previous) throw new Error('run this file with `npm run test:upgrade`');

const TTL_SECONDS = 10;
const DEADLINE_MS = 60_000;
const SOON = { timeout: DEADLINE_MS, interval: 300 };

let lab: Lab;
// A lab outlives its test, so that a failure can print its logs.
beforeEach(async () => {
  await lab?.close();
  lab = Lab.open();
});
afterAll(() => lab?.close());

it('keeps failsafe mode, switchovers and failovers working in between, and goes back', {
  timeout: 600_000,
}, async () => {
  const cluster = await Cluster.start(lab, {
    daemon: [join(previous, 'bin/tenure')],
    dcs: { ttl: TTL_SECONDS, failsafe_mode: true, synchronous_mode: undefined, tenure: undefined },
    config: { restapi: { protect_writes: undefined, protect_reads: undefined } },
  });
  const first = await cluster.healthy();
  const [second, third] = cluster.others(first.name) as [Node, Node];
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 50 });
  onTestFinished(() => writer.stop());

  const update = async (node: Node, release = CHECKOUT): Promise<void> => {
    if (node.isRunning()) await node.stop(DEADLINE_MS);
    node.useDaemon([join(release, 'bin/tenure')]);
    await node.start();
    await cluster.healthy();
  };
  const switchOver = async (to: Node, release = CHECKOUT): Promise<void> => {
    const args = ['-c', to.configFile, 'switchover', '--candidate', to.name, '--force'];
    await run([join(release, 'bin/tenurectl'), ...args]);
    expect(await cluster.healthy()).toBe(to);
  };
  const expectStandbys = async (primary: Node, state: string): Promise<void> => {
    const states = () => primary.query('SELECT sync_state AS state FROM pg_stat_replication');
    await expect.poll(states, SOON).toEqual([{ state }, { state }]);
    await writer.acknowledges(20);
  };
  const outlastsEtcd = async (primary: Node): Promise<void> => {
    const listed = async () => Object.keys((await primary.rest('/failsafe')).json ?? {});
    await expect.poll(listed, SOON).toHaveLength(3);
    const postmaster = primary.postmaster();
    cluster.etcd.member(0).pause();
    const until = performance.now() + 1500 * TTL_SECONDS;
    await expect.poll(() => writer.acknowledged.at(-1)?.at, SOON).toBeGreaterThan(until);
    cluster.etcd.member(0).resume();
    await cluster.etcd.ready();
    expect((await cluster.healthy()).postmaster()).toEqual(postmaster);
  };

  const doctor = async (node: Node): Promise<DoctorReport> => {
    const args = ['-c', node.configFile, 'doctor', '-f', 'json'];
    return JSON.parse(
      (await execa(join(CHECKOUT, 'bin/tenurectl'), args, { reject: false })).stdout,
    );
  };
  /** Each daemon reads the others' reports, which an updated one gives only to a login or to a member without one. */
  const seeEachOther = async (): Promise<void> => {
    for (const node of cluster.nodes) {
      const withReports = async () => {
        const { members } = (await node.rest('/api/db/status')).json as unknown as ClusterStatus;
        return members.filter(({ resources }) => resources !== undefined).length;
      };
      await expect.poll(withReports, SOON).toBe(3);
    }
  };
  /** The member key of a daemon that is two releases behind. @returns a function that switches it off */
  const switchOnOldMachine = async (): Promise<() => Promise<unknown>> => {
    const lease = (await cluster.etcd.etcdctl(['lease', 'grant', '600'])).split(' ')[1] ?? '';
    const key = JSON.stringify({ state: 'stopped', role: 'replica', tenure: { version: '0.5.0' } });
    await cluster.etcd.etcdctl([
      'put',
      '--lease',
      lease,
      `/service/${cluster.scope}/members/old`,
      key,
    ]);
    return () => cluster.etcd.etcdctl(['lease', 'revoke', lease]);
  };

  // No update begins while the last one has left a member behind.
  await second.stop(DEADLINE_MS);
  let switchOff = await switchOnOldMachine();
  second.useDaemon([join(CHECKOUT, 'bin/tenure')]);
  expect(await (await second.start()).exited).toMatchObject({ code: 1 });
  expect(readFileSync(second.log, 'utf8')).toMatch(
    /cannot start: old runs Tenure 0\.5\.0.*in turn/,
  );
  await writer.acknowledges(20);
  await switchOff();

  // The previous release leads, and asks an updated member for failsafe mode without a login.
  await update(second);
  expect((await second.rest('/api/db/node')).json).toHaveProperty('monitor');
  await seeEachOther();
  await expectStandbys(first, 'async');
  await outlastsEtcd(first);

  // An updated leader waits for standbys that know nothing of that mode.
  await switchOver(second);
  await expectStandbys(second, 'quorum');
  await outlastsEtcd(second);

  // One of those standbys succeeds it, and later gives the role back.
  await second.killEverything();
  const heir = await cluster.waitForPrimary({ not: second.name });
  await second.start();
  await cluster.healthy();
  await expectStandbys(heir, 'async');
  await update(heir === first ? third : first);
  await switchOver(second);
  await update(heir);
  await expectStandbys(second, 'quorum');

  const change = { method: 'PATCH', body: { ttl: TTL_SECONDS } };
  await expect.poll(async () => (await second.rest('/config', change)).status, SOON).toBe(401);

  // An old machine that is switched on now keeps no member from starting, and is reported.
  switchOff = await switchOnOldMachine();
  await first.stop(DEADLINE_MS);
  await first.start();
  await expectStandbys(second, 'quorum');
  expect((await doctor(first)).findings).toContainEqual(
    expect.objectContaining({ id: 'software.refused-release', member: 'old' }),
  );
  const rolling = ['-c', first.configFile, 'restart', '--rolling', '--force'];
  await expect(run([join(CHECKOUT, 'bin/tenurectl'), ...rolling])).rejects.toThrow(
    'old runs Tenure',
  );
  await switchOff();

  // The cluster goes back node by node, and that release's tenurectl moves the primary away from the last updated member.
  for (const node of [first, third]) await update(node, previous);
  await seeEachOther();
  await switchOver(first, previous);
  await update(second, previous);
  await expectStandbys(first, 'async');

  await writer.stop();
  for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
});

/** Runs Tenure's programs from the folder in `$0`, as a package does, whichever release has named them. */
const FROM_PACKAGE =
  'program=$1; shift; case $program in */bin/tenure*) program=$0/bin/$(basename "$program") ;; esac; exec "$program" "$@"';

it('keeps two sites linked, able to move and to replace each other', {
  timeout: 600_000,
  ...needs(await canCreateNamespaces(), 'network namespaces'),
}, async () => {
  const link = await twoSites(lab, { db1: '10.0.0.11', dr1: '10.0.1.11', dr2: '10.0.1.12' });
  const packageOf = (name: string): string => join(lab.path('packages'), name);
  const install = (name: string, release: string): void => {
    rmSync(packageOf(name), { force: true });
    symlinkSync(release, packageOf(name));
  };
  const [db1, dr1, dr2] = ['db1', 'dr1', 'dr2'].map((name) => {
    const { address, enter } = link.machine(name);
    install(name, previous);
    return new TestMachine(lab, name, address, {}, [
      ...enter,
      'sh',
      '-c',
      FROM_PACKAGE,
      packageOf(name),
    ]);
  }) as [TestMachine, TestMachine, TestMachine];
  const update = async (machine: TestMachine, release: string): Promise<void> => {
    install(machine.name, release);
    await machine.stop('serve-machine', 'main.yml');
    await machine.start('serve-machine', 'main.yml');
  };
  const ctl = async (machine: TestMachine, ...args: string[]) =>
    succeeded(await machine.ctl(...args, '--force'));
  const streams = () => expect.poll(() => siteFindings(dr1), SOON).toEqual([]);
  const passesSecret = async (name: string, from: TestMachine, to: TestMachine): Promise<void> => {
    const file = join(lab.path('secrets'), name);
    writeFileSync(file, name);
    succeeded(await from.run('secret', 'set', name, '--file', file));
    await expect.poll(async () => (await to.run('secret', 'list')).text, SOON).toContain(name);
  };
  const tryJoin = async (through: TestMachine) =>
    await dr2.run(
      'join',
      through.contact,
      '--token',
      await through.newToken(),
      '--dry-run',
      ...dr2.identity,
    );

  const token = await found([db1]);
  await valuesOn(db1, 'CREATE TABLE t (id int)');
  await dr1.setUp('init', '--standby-of', db1.contact, '--token', token, '--scope', 'west');
  const writer = writerOn([db1, dr1], 't');
  onTestFinished(() => writer.stop());

  // The previous release admits a machine of this one, but not the other way round.
  install('dr2', CHECKOUT);
  succeeded(await tryJoin(dr1));
  await update(dr1, CHECKOUT);
  await passesSecret('of-shop', db1, dr1);
  await streams();
  succeeded(await tryJoin(dr1));
  install('dr2', previous);
  expect((await tryJoin(dr1)).text).toMatch(/refused the join: .*install Tenure/);

  // The command of each release moves the primary site, and loses no commit.
  await ctl(dr1, 'switchover-site');
  await passesSecret('of-west', dr1, db1);
  await ctl(db1, 'switchover-site');
  await writer.acknowledges(20);
  await writer.stop();
  const acknowledged = expect.arrayContaining(writer.acknowledged.map(({ id }) => id));
  await streams();

  // The updated site rehearses, and later replaces the other one during a cut.
  await ctl(dr1, 'promote-cluster', '--drill');
  await ctl(dr1, 'rejoin-site');
  await link.cut();
  await ctl(dr1, 'promote-cluster');
  await link.mend();
  await expect.poll(() => isWritable(db1), SOON).toBe(false);

  // That one is updated too, and is cloned. Then both go back.
  await update(db1, CHECKOUT);
  await expect.poll(async () => (await db1.ctl('rejoin-site', '--dry-run')).code, SOON).toBe(0);
  await ctl(db1, 'rejoin-site', '--clone');
  for (const machine of [db1, dr1]) await update(machine, previous);
  await streams();
  for (const machine of [db1, dr1])
    expect(await valuesOn(machine, 'SELECT id FROM t')).toEqual(acknowledged);
});
