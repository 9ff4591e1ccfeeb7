/**
 * Checks the state of a real etcd after `etcdctl snapshot restore` and after a wipe, which the simulator imitates
 * (`MemoryStore.restore`, `replace` and `wipe`).
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { EtcdKeyValueStore } from '../../../src/store/etcd/etcd.ts';
import { Etcd, Lab } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { CALL } from '../contract.ts';
import { ManualClock } from '../manual-clock.ts';
import { MemoryStore } from '../memory.ts';

const LEASE = '4711';
const LATER = '4712';
let lab: Lab;
let etcd: Etcd;
beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab);
});
afterAll(() => lab.close());

type Client = Pick<EtcdKeyValueStore, 'grant' | 'transact' | 'range' | 'timeToLive'>;

/** Two keys, one of them on a lease; `save`; then more of each. */
async function history(store: Client, save: () => Promise<void>): Promise<void> {
  await store.grant(LEASE, 30, CALL);
  await store.transact([], [{ put: '/a', value: '1', leaseId: LEASE }], [], CALL);
  await store.transact([], [{ put: '/b', value: '1' }], [], CALL);
  await save();
  await store.transact([], [{ put: '/a', value: '2', leaseId: LEASE }], [], CALL);
  await store.grant(LATER, 30, CALL);
  await store.transact([], [{ put: '/c', value: '1', leaseId: LATER }], [], CALL);
}

/** The state without the cluster id, for which it matters only whether it changed. */
async function shown(store: Client): Promise<object> {
  const { kvs, revision, raftTerm } = await store.range('/', CALL);
  const [kept, later] = [await store.timeToLive(LEASE, CALL), await store.timeToLive(LATER, CALL)];
  const alive = kept.remainingSeconds > 20;
  return { kvs, revision, raftTerm, alive, later: later.grantedSeconds };
}

/** Restarts etcd with a data directory that `fill` creates. */
async function anew(fill: (directory: string) => Promise<void>): Promise<void> {
  const member = etcd.member(0);
  await member.stop();
  const directory = join(lab.path('etcd', member.name), 'data');
  rmSync(directory, { recursive: true });
  await fill(directory);
  await member.start();
  await etcd.ready();
}

async function restore(file: string, directory: string, more: readonly string[]): Promise<void> {
  const { name, peerUrl } = etcd.member(0);
  const options = [
    `--data-dir=${directory}`,
    `--name=${name}`,
    `--initial-cluster=${name}=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    ...more,
  ];
  const restoring = ['snapshot', 'restore', file, ...options];
  // From etcd 3.6 on, only etcdutl can restore a snapshot.
  await run(['etcdctl', ...restoring], { env: { ETCDCTL_API: '3' } }).catch(() =>
    run(['etcdutl', ...restoring]),
  );
}

test('a backup brings keys, revisions and leases back; the cluster id is that of the flags', async () => {
  const file = join(lab.path('etcd', 'e1'), 'backup.db');
  const withClient = async <T>(use: (store: EtcdKeyValueStore) => Promise<T>): Promise<T> => {
    const store = new EtcdKeyValueStore({ urls: etcd.urls }, new RealClock());
    return use(store).finally(() => store.close());
  };
  const clusterId = (): Promise<string> =>
    withClient(async (store) => (await store.range('/', CALL)).clusterId);

  const memory = new MemoryStore(new ManualClock());
  let backup = memory.save();
  await history(memory.client(), async () => {
    backup = memory.save();
  });
  await withClient((store) =>
    history(store, async () => void (await etcd.etcdctl(['snapshot', 'save', file]))),
  );
  const first = await clusterId();

  await anew((directory) => restore(file, directory, []));
  memory.restore(backup);
  expect(await withClient(shown)).toEqual(await shown(memory.client()));
  expect(await clusterId()).toBe(first);

  await anew((directory) => restore(file, directory, ['--initial-cluster-token=another']));
  expect(await withClient(shown)).toEqual(await shown(memory.client()));
  expect(await clusterId()).not.toBe(first);

  await anew(async () => undefined);
  memory.wipe();
  expect(await withClient(shown)).toEqual(await shown(memory.client()));
  expect(await clusterId()).toBe(first);
}, 90_000);
