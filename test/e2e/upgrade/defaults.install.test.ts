/** A cluster whose files choose nothing gets the safer defaults node by node, from the last release that lacked them. */
import { join } from 'node:path';
import { afterAll, expect, it, onTestFinished } from 'vitest';
import { CHECKOUT, Cluster, Lab, type Node, SteadyWriter } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { everyRow } from '../cluster/rows.ts';

const previous = /bb2eae79=([^:]+)/.exec(process.env.TENURE_TEST_PREVIOUS ?? '')?.[1];
if (!previous) throw new Error('run this file with `npm run test:upgrade`');

const TTL_SECONDS = 10;
const DEADLINE_MS = 60_000;
const SOON = { timeout: DEADLINE_MS, interval: 300 };

const lab = Lab.open();
afterAll(() => lab.close());

it('keeps failsafe mode, switchovers and failovers working in between', {
  timeout: 400_000,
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

  const update = async (node: Node): Promise<void> => {
    await node.stop(DEADLINE_MS);
    node.useDaemon([join(CHECKOUT, 'bin/tenure')]);
    await node.start();
    await cluster.healthy();
  };
  const switchOver = async (to: Node): Promise<void> => {
    const args = ['-c', to.configFile, 'switchover', '--candidate', to.name, '--force'];
    await run([join(CHECKOUT, 'bin/tenurectl'), ...args]);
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

  // The previous release leads, and asks an updated member for failsafe mode without a login.
  await update(second);
  expect((await second.rest('/api/db/node')).json).toHaveProperty('monitor');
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

  await writer.stop();
  for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
});
