import { join } from 'node:path';
import { expect, it } from 'vitest';
import { loadConfig } from '../../src/config/index.ts';
import type { ClusterView } from '../../src/core/model/model.ts';
import { Policy } from '../../src/daemon/policy.ts';
import { keysOf } from '../../src/store/codec/keys.ts';
import { decodeView } from '../../src/store/codec/view.ts';
import { readPublicKeys } from '../../src/store/public-keys.ts';
import { folder, MINIMAL } from '../config/files.ts';

const KEYS = keysOf('/service', 'shop');
const REGISTRY = {
  'tenure/machines': {
    machines: [{ address: '10.0.0.11', sources: ['10.9.0.1'] }],
    tokens: [{ hash: 'private' }],
  },
};
const ADMITTED = ['10.1.0.0/16', '10.0.0.11/32', '10.9.0.1/32', '127.0.0.1/32'];
const listing = (value: unknown) => ({ config: { tenure: { client_networks: value } } });
const LISTED = { ...REGISTRY, ...listing(['10.1.0.0/16']) };

const kvsOf = (values: object) =>
  Object.entries(values).map(([key, value]) => ({
    key: KEYS.prefix + key,
    value: JSON.stringify(value),
    leaseId: null,
    createRevision: 1,
    modRevision: 1,
    version: 1,
  }));
const view = (values: object): ClusterView => decodeView(KEYS, 1, kvsOf(values));

function member() {
  const text = MINIMAL.replace('/srv/n1/data', join(folder(), 'data'));
  const log: string[] = [];
  const start = () =>
    new Policy(loadConfig(undefined, { PATRONI_CONFIGURATION: text }).config, (_level, line) =>
      log.push(line),
    );
  return { start, log };
}

const DB2 = { 'members/db2': { conn_url: 'postgres://[fd00::12]:5432/postgres' } };

it.each<[string, object, string[] | undefined]>([
  ['etcd has lost everything', {}, ADMITTED],
  ['the list is invalid', { ...REGISTRY, ...listing(['office']) }, ADMITTED],
  ['the list is empty', { ...REGISTRY, ...listing([]) }, ADMITTED.slice(1)],
  ['the key is removed', { ...REGISTRY, config: { ttl: 30 } }, undefined],
  ['the registry lacks a member', { ...LISTED, ...DB2 }, ADMITTED.toSpliced(3, 0, 'fd00::12/128')],
  [
    'a removed machine still has its member key',
    { ...LISTED, ...DB2, 'tenure/removed': ['db2'] },
    ADMITTED,
  ],
])('admits the right networks when %s', (_name, values, expected) => {
  const policy = member().start();
  policy.see(view(LISTED));
  policy.see(view(values));
  expect(policy.server.admittedNetworks).toEqual(expected);
});

it('keeps the list over a restart without etcd', async () => {
  const { start } = member();
  const [first, second] = [start(), start()];
  first.see(view(LISTED));
  await first.persist();
  await second.loadCache();
  expect(second.server.admittedNetworks).toEqual(ADMITTED);
});

it('rejects nobody in a hand-written cluster, and logs that', () => {
  const { start, log } = member();
  const policy = start();
  policy.see(view(listing([])));
  expect(policy.server.admittedNetworks).toBeUndefined();
  expect(log).toEqual([expect.stringContaining('works only in a cluster of tenurectl init')]);
});

it("shows a token's holder the addresses of the registry, and nothing else of it", async () => {
  const store = { range: async () => ({ revision: 1, kvs: kvsOf(REGISTRY) }) };
  const { kvs } = await readPublicKeys(store as never, { namespace: '/service', scope: 'shop' });
  expect(decodeView(KEYS, 1, kvs).machineAddresses).toEqual(['10.0.0.11', '10.9.0.1']);
  expect(JSON.stringify(kvs)).not.toContain('private');
});
