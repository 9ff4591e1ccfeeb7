/** The effective configuration while etcd is unreachable or holds an invalid `/config`. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConfig } from '../../src/config/index.ts';
import { Policy } from '../../src/daemon/policy.ts';
import { folder, MINIMAL } from '../config/files.ts';
import { cluster } from '../core/observations.ts';

const config = (values: Record<string, unknown>) =>
  cluster({ config: { kind: 'valid', values, modRevision: 9 } });

function node() {
  const dir = folder();
  mkdirSync(join(dir, 'data'));
  const text = `${MINIMAL.replace('/srv/n1/data', join(dir, 'data'))}bootstrap: {dcs: {ttl: 50}}\n`;
  const said: string[] = [];
  const open = () =>
    new Policy(loadConfig(undefined, { PATRONI_CONFIGURATION: text }).config, (level, line) =>
      said.push(`${level}: ${line}`),
    );
  return { open, said, cache: join(dir, 'data', 'patroni.dynamic.json') };
}

it('begins with the bootstrap section, then with the /config of the previous run', async () => {
  const { open, said, cache } = node();
  const first = open();
  await first.loadCache();
  expect(first.settings.ttlMs).toBe(50_000);
  expect(first.see(config({ ttl: 40, pause: true }))).toBe(true);
  await first.saveCache();
  expect(JSON.parse(readFileSync(cache, 'utf8'))).toEqual({ ttl: 40, pause: true });
  const second = open();
  await second.loadCache();
  expect(second.settings).toMatchObject({ ttlMs: 40_000, paused: true });
  expect(said).toEqual([]);
});

it('computes the effect of a configuration without applying it', () => {
  const policy = node().open();
  const values = { pause: true, synchronous_mode: true, standby_cluster: { host: null } };
  expect(policy.effectiveWith(values).settings).toMatchObject({
    paused: true,
    synchronousMode: 'on',
  });
  expect(policy.settings).toMatchObject({ paused: false, synchronousMode: 'quorum' });
});

it('warns about an unreadable cache file and continues', async () => {
  const { open, said, cache } = node();
  for (const garbage of ['{"ttl": 4', '[40]']) {
    writeFileSync(cache, garbage);
    const policy = open();
    await policy.loadCache();
    expect(policy.settings.ttlMs).toBe(50_000);
    expect(said.splice(0)).toEqual([
      expect.stringMatching(/^warning: ignoring patroni\.dynamic\.json; .* until etcd answers: /),
    ]);
  }
});

it('keeps the last good one when /config is garbage or gone', async () => {
  const { open, cache } = node();
  const policy = open();
  policy.see(config({ ttl: 40 }));
  await policy.saveCache();
  for (const bad of [
    { kind: 'garbage', text: '{', modRevision: 10 },
    { kind: 'absent' },
  ] as const) {
    expect(policy.see(cluster({ config: bad }))).toBe(false);
    expect(policy.settings.ttlMs).toBe(40_000);
    await policy.saveCache();
    expect(JSON.parse(readFileSync(cache, 'utf8'))).toEqual({ ttl: 40 });
  }
});

it('replaces the outdated cache file of a restored data directory, which may say pause', async () => {
  const { open, cache } = node();
  const policy = open();
  policy.see(config({ ttl: 40 }));
  await policy.saveCache('one');
  writeFileSync(cache, '{"pause": true}');
  await policy.saveCache('another');
  expect(JSON.parse(readFileSync(cache, 'utf8'))).toEqual({ ttl: 40 });
});

it('restores a lost /config from the last known one, or from the bootstrap section in a new cluster', async () => {
  const { open } = node();
  const policy = open();
  expect(policy.lastConfig).toMatchObject({ ttl: 50 });
  const values = { ttl: 40, pause: true, synchronous_mode: true, of_a_tool: [1] };
  policy.see(config(values));
  await policy.saveCache();
  const later = open();
  await later.loadCache();
  for (const one of [policy, later]) {
    one.see(cluster({ config: { kind: 'absent' } }));
    expect(one.lastConfig).toEqual(values);
    expect(one.initialConfig).toEqual({ ...policy.initialConfig, ttl: 50 });
    expect(one.initialConfig).not.toHaveProperty('pause');
  }
});

it('raises times that are too low for Patroni while a member runs it, and only then', () => {
  const { open } = node();
  const policy = open();
  const low = { ttl: 5, loop_wait: 1, retry_timeout: 2 };
  policy.see(config(low));
  expect(policy.settings).toMatchObject({ ttlMs: 5000, loopWaitMs: 1000, retryTimeoutMs: 2000 });
  const mixed = config(low);
  const members = mixed.members.map((one) => (one.name === 'n2' ? { ...one, tenure: null } : one));
  expect(policy.see({ ...mixed, members })).toBe(true);
  expect(policy.settings).toMatchObject({ ttlMs: 20_000, loopWaitMs: 1000, retryTimeoutMs: 3000 });
  expect(policy.see(mixed)).toBe(true);
  expect(policy.settings.ttlMs).toBe(5000);
});

it('stays a standby cluster until a readable /config says otherwise', async () => {
  const { open, cache } = node();
  const restarted = async (before: Policy): Promise<Policy> => {
    await before.persist();
    const policy = open();
    await policy.loadCache();
    return policy;
  };
  const first = open();
  first.see(config({ standby_cluster: { host: 'remote' } }));
  first.see(config({ standby_cluster: 'remote' }));
  // As pg_rewind copies it from the remote primary.
  writeFileSync(cache, '{"ttl": 40}');
  const second = await restarted(first);
  second.see(cluster({ config: { kind: 'absent' } }));
  expect(second.settings.standbyCluster).toBe(true);
  second.see(config({ ttl: 40 }));
  expect((await restarted(second)).settings.standbyCluster).toBe(false);
});

it("protects the copies of consumers' slots until a primary's /status no longer names them", async () => {
  const { open } = node();
  const status = { optime: 100, slots: {}, retainSlots: [] };
  const logical = {
    primary: 'n2',
    failoverSlots: [],
    synchronous: false,
    standbySlots: {},
    forks: {},
  };
  const first = open();
  first.see(cluster({ status: { ...status, logical: { ...logical, consumerSlots: ['feed'] } } }));
  await first.persist();
  const second = open();
  await second.loadCache();
  expect(second.server.parameters.hot_standby_feedback).toBe('on');
  second.see(cluster({ status: { ...status, optime: null } }));
  expect(second.server.copiedSlots).toEqual([{ name: 'feed' }]);
  second.see(cluster({ status }));
  expect(second.server.copiedSlots).toBeUndefined();
});
