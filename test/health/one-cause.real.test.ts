/** What doctor and a receiver get from weak commits, a pause and a slow cluster. The tests share the cluster. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { beganTogether } from '../../src/protocol/health.ts';
import { Cluster, Lab, type Node } from '../support/lab/index.ts';
import { type Receiver, startReceiver } from '../support/lab/receiver.ts';
import { sampleSettings } from '../support/lab/sample.ts';
import { type DelayingProxy, startDelayingProxy } from './delaying-proxy.ts';
import { ctlOn, doctorOn, typeRemedies } from './doctor-on.ts';

const SOON = { timeout: 60_000, interval: 1000 };
const LATER = { timeout: 180_000, interval: 1000 };
/** These come from the lab's configuration and machine. */
const STANDING = /^(api\.|backup\.not-configured|disk\.)/;

describe('one cause, one true finding', { timeout: 400_000 }, () => {
  let lab: Lab;
  let cluster: Cluster;
  let receiver: Receiver;
  let proxy: DelayingProxy | undefined;
  let primary: Node;
  let standby: Node;

  const told = (from = 0): string[] =>
    receiver.messages
      .slice(from)
      .map(({ state, event, finding }) => ({ state, id: String(finding?.id ?? event) }))
      .flatMap(({ state, id }) => (STANDING.test(id) ? [] : `${state} ${id}`));
  const open = async (node: Node) => {
    const { json } = await node.rest('/api/db/status', { deadlineMs: 20_000 });
    return (json as ClusterStatus).health?.findings.filter(({ id }) => !STANDING.test(id));
  };
  const delayEtcd = (ms: number): void => {
    if (proxy) proxy.delayMs = ms;
  };
  const ctl = async (...args: string[]) =>
    expect(await ctlOn(primary, ...args)).toMatchObject({ exitCode: 0 });

  beforeAll(async () => {
    lab = Lab.open();
    receiver = await startReceiver();
    const secrets = lab.path('secrets');
    mkdirSync(secrets, { recursive: true });
    writeFileSync(join(secrets, 'notify-webhook'), receiver.url, { mode: 0o600 });
    cluster = await Cluster.create(lab, {
      haproxy: false,
      reach: async (_node, etcd) => {
        proxy ??= await startDelayingProxy(etcd.hosts);
        return proxy.address;
      },
      // A slow cluster is the subject: the throttled primary must keep its role and its lease.
      dcs: sampleSettings({
        ttl: 300,
        loop_wait: 2,
        retry_timeout: 30,
        tenure: { hang_timeout: '80s' },
      }),
      // The hold-down time of a slow cluster must outlast one stop of the throttle.
      env: { TENURE_TEST_TIME_SCALE: '3' },
      config: { tenure: { secrets_dir: secrets } },
    });
    await cluster.startDaemons();
    primary = await cluster.healthy(180_000);
    [standby] = cluster.others(primary.name) as [Node];
  }, 400_000);
  afterAll(async () => {
    await lab.close();
    receiver.close();
    proxy?.close();
  });

  it('names every synchronous_commit below on, with a remedy that works', async () => {
    const database = `"it's a db"`;
    for (const sql of [
      `CREATE DATABASE ${database}`,
      'CREATE ROLE "App"',
      `ALTER DATABASE ${database} SET synchronous_commit = 'Local'`,
      'ALTER ROLE "App" SET synchronous_commit = false',
      `ALTER ROLE "App" IN DATABASE ${database} SET synchronous_commit = remote_write`,
      // It hides the server's own value from the daemon's sessions.
      'ALTER ROLE postgres SET synchronous_commit = remote_apply',
    ])
      await primary.query(sql);
    const client = await primary.connect({ database: "it's a db" });
    await client
      .query(
        `CREATE SUBSCRIPTION "Orders" CONNECTION 'host=127.0.0.1 port=${primary.postgresPort}' PUBLICATION p WITH (connect = false, synchronous_commit = local)`,
      )
      .finally(() => client.end());
    await standby.query('ALTER SYSTEM SET synchronous_commit = off');
    await standby.query('SELECT pg_reload_conf()');
    const weak = async () =>
      (await doctorOn(primary)).findings.filter(({ problem }) =>
        /synchronous_commit/.test(problem),
      );
    await expect.poll(async () => (await weak()).length, { ...SOON, timeout: 30_000 }).toBe(5);
    const found = await weak();
    expect(new Set(found.map(({ id }) => id))).toEqual(
      new Set(['settings.subscription-loses-rows', 'settings.weak-commit']),
    );
    await typeRemedies(found);
    await expect.poll(weak, SOON).toEqual([]);
    expect(await primary.query('SELECT subsynccommit FROM pg_subscription')).toEqual([
      { subsynccommit: 'on' },
    ]);
  });

  it('clears nothing in a pause that it cannot check then', async () => {
    const from = receiver.messages.length;
    const ours = () => told(from).filter((one) => one.includes('failover.'));
    await ctl('edit-config', '--force', '-s', 'synchronous_mode=off');
    await expect.poll(ours, LATER).toEqual(['open failover.no-takeover']);
    await ctl('pause');
    await expect.poll(ours, SOON).toContain('open failover.paused');
    expect
      .soft(await open(primary))
      .toContainEqual(expect.objectContaining({ id: 'failover.no-takeover', unverified: true }));
    await ctl('resume');
    await expect.poll(ours, SOON).toContain('cleared failover.paused');
    expect.soft(ours()).not.toContain('cleared failover.no-takeover');
    await ctl('edit-config', '--force', '-s', 'synchronous_mode=quorum');
    await expect.poll(() => ours().at(-1), SOON).toBe('cleared failover.no-takeover');
  });

  it('gives doctor one finding for a slow etcd, which is not yet a slow cluster', async () => {
    onTestFinished(() => delayEtcd(0));
    delayEtcd(400);
    const found = async () =>
      (await doctorOn(primary)).findings.filter(({ id }) => !STANDING.test(id));
    await expect
      .poll(found, SOON)
      .toMatchObject([{ id: 'etcd.slow', problem: expect.stringContaining('n1, n2, n3') }]);
  });

  it('sends one message about a slow cluster, and one when it has recovered', async () => {
    await expect.poll(() => open(primary), LATER).toEqual([]);
    // A finding that begins soon after the standing ones would share their messages.
    const since = String(receiver.messages[0]?.finding?.since);
    await expect.poll(() => beganTogether(since, new Date().toISOString()), LATER).toBe(false);
    const from = receiver.messages.length;
    const throttled = [primary, standby];
    let tick = 0;
    const timer = setInterval(() => {
      tick += 1;
      for (const [index, node] of throttled.entries())
        if ((tick + 5 * index) % 14 < 2) node.resume();
        else node.pause();
    }, 1000);
    const recover = () => {
      clearInterval(timer);
      for (const node of throttled) node.resume();
      delayEtcd(0);
    };
    onTestFinished(recover);
    delayEtcd(400);
    await expect.poll(() => told(from).length, LATER).toBeGreaterThan(0);
    const { findings, summary } = await doctorOn(primary);
    recover();
    expect
      .soft(findings.map(({ id }) => id).filter((id) => !STANDING.test(id)))
      .toEqual(['failover.slow']);
    expect.soft(summary?.survivesMachineLoss).not.toBe(true);
    await expect.poll(() => told(from).at(-1), LATER).toMatch(/^cleared/);
    expect(told(from)).toEqual(['open failover.slow', 'cleared failover.slow']);
  });
});
