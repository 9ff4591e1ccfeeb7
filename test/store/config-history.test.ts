/** Who records a change of /config, at what cost, and what happens when recording fails. */
import { setImmediate } from 'node:timers/promises';
import { beforeEach, expect, it, vi } from 'vitest';
import { withoutSecrets } from '../../src/config/withheld-secrets.ts';
import { ClusterStore } from '../../src/store/cluster.ts';
import { StoreRefused, StoreUnavailable } from '../../src/store/keyvalue.ts';
import { ManualClock } from './manual-clock.ts';
import { MemoryStore } from './memory.ts';

const CONFIG = '/service/test/config';
const HISTORY = '/service/test.config-history/';
const ALICE = { user: 'alice', from: 'db1', via: 'tenurectl edit-config' };

let clock: ManualClock;
let etcd: MemoryStore;
let warnings: string[];
beforeEach(() => {
  clock = new ManualClock();
  etcd = new MemoryStore(clock);
  warnings = [];
});

/** The store of the daemon with that name, or of a command. */
function open(name?: string) {
  const client = etcd.client();
  const connect = vi.fn(() => etcd.client());
  const warn = (text: string) => void warnings.push(text);
  const configHistory = { withoutSecrets, warn, ...(name && { daemon: { name, connect } }) };
  const options = { namespace: 'service', scope: 'test', clock, retryTimeoutMs: 1000 };
  const store = new ClusterStore(client, { ...options, configHistory });
  store.watch(() => undefined);
  return { store, client, connect };
}

const put = (key: string, value: string) =>
  etcd.client().transact([], [{ put: key, value }], [], { timeoutMs: 1000 });
const versions = () => open().store.readConfigHistory();
const stored = () => etcd.now().kvs.filter(({ key }) => key.startsWith(HISTORY));
const clientWith = (range: () => Promise<never>) => Object.assign(etcd.client(), { range });

/** The store in memory answers within one turn of the event loop. */
async function pass(ms: number): Promise<void> {
  await setImmediate();
  clock.advance(ms);
  await setImmediate();
}

it('keeps one record of each change, from whoever knows most', async () => {
  await put(CONFIG, '{"ttl":30}');
  for (const name of ['n1', 'n2', 'n3']) await open(name).store.read();
  await put(CONFIG, '{"ttl":31}');
  const { revision } = await put(CONFIG, '{"ttl":32}');
  await open().store.replaceConfig({ ttl: 33 }, revision, ALICE);
  await pass(1000);
  expect(await versions()).toMatchObject([
    { config: { ttl: 33 }, source: 'writer', author: ALICE },
    { config: { ttl: 32 }, source: 'watch', author: null, revision },
    { config: { ttl: 31 }, source: 'watch', author: null },
    { config: { ttl: 30 }, source: 'read', author: null },
  ]);
});

it('does not record a change that lost its compare-and-set', async () => {
  await put(CONFIG, '{}');
  expect(await open().store.replaceConfig({ ttl: 33 }, 0, ALICE)).toBe(false);
  expect(stored()).toEqual([]);
});

it('sends nothing while /config stays the same, and adds nothing to the read of an HA cycle', async () => {
  await put(CONFIG, '{}');
  const { store, client, connect } = open('n1');
  const range = vi.spyOn(client, 'range');
  for (let cycle = 0; cycle < 10; cycle++) await store.read().then(() => pass(60_000));
  expect(stored()).toHaveLength(1);
  expect(connect).toHaveBeenCalledTimes(1);
  expect(range).toHaveBeenCalledTimes(10);
  expect(range.mock.settledResults.at(-1)?.value.kvs).toMatchObject([{ key: CONFIG }]);
});

it.each([
  [10, 51],
  [60_000, 10],
])('keeps of versions with %i bytes the newest %i', async (bytes, count) => {
  open('n1');
  for (let n = 1; n <= 60; n++) {
    await put(CONFIG, JSON.stringify({ n, text: 'x'.repeat(bytes) }));
    if (n % 20 === 0) await pass(1000);
  }
  expect(stored()).toHaveLength(count);
  expect((await versions())[0]).toMatchObject({ config: { n: 60 } });
});

it('replaces damaged keys and those from another etcd, and keeps no unusable content', async () => {
  const foreign = { revision: 9000, source: 'watch', at: '', author: null, config: {} };
  await put(`${HISTORY}9000`, JSON.stringify(foreign));
  await put(`${HISTORY}1`, '{"revision":1');
  open('n1');
  await put(CONFIG, 'password: x');
  await put(CONFIG, JSON.stringify({ text: 'x'.repeat(70_000) }));
  await pass(1000);
  expect(stored().map(({ value }) => JSON.parse(value).config)).toEqual([
    'it is not a JSON object',
    'it is larger than 64 kB',
  ]);
});

it('lets a daemon answer while its record hangs', async () => {
  const { store, connect } = open('n1');
  connect.mockImplementation(() => clientWith(() => new Promise(() => undefined)));
  expect(await store.replaceConfig({ ttl: 33 }, 0, ALICE)).toBe(true);
  expect((await store.read()).config).toMatchObject({ values: { ttl: 33 } });
});

it.each([
  ['repeats a record after an outage', new StoreUnavailable('no answer', false), 1, 0],
  ['warns of a refusal, and does not repeat it', new StoreRefused('PERMISSION_DENIED', ''), 0, 1],
])('%s', async (_title, error, records, warned) => {
  open('n1').connect.mockImplementationOnce(() => clientWith(() => Promise.reject(error)));
  await put(CONFIG, '{}');
  await pass(1000);
  expect(stored()).toEqual([]);
  await pass(30_000);
  expect([stored().length, warnings.length]).toEqual([records, warned]);
});

it('is removed with the cluster', async () => {
  open('n1');
  await put('/service/test/initialize', '1');
  const { store } = open();
  await store.replaceConfig({ ttl: 33 }, 0, ALICE);
  expect(stored()).toHaveLength(1);
  await store.removeCluster();
  await pass(1000);
  expect(etcd.now().kvs).toEqual([]);
});
