/** etcd is restored from a backup or replaced while the client keeps running. */
import { beforeEach, expect, it, vi } from 'vitest';
import { StoreUnavailable } from '../../../src/store/keyvalue.ts';
import { Faulty } from '../faulty.ts';
import { STATUS } from '../scene.ts';

const BUMP = 1_000_000_000;
let faulty: Faulty;
beforeEach(() => {
  faulty = new Faulty();
});

it.each([0, 1_000_000])(
  'a restore is detected by its keys when the revision was raised by %i',
  async (bump) => {
    const { memory, store } = faulty;
    const leadership = await faulty.lead();
    await store.writeStatus(leadership, STATUS);
    await store.read();
    const backup = memory.save();
    await store.writeStatus(leadership, { ...STATUS, optime: 6 });
    await store.read();
    memory.restore(backup, bump);
    // Other clients write, so that the revision alone does not reveal the restore.
    for (let index = 0; index < 5; index += 1) memory.transact([], [{ put: '/x', value: '' }], []);
    const view = await store.read();
    expect(view).toMatchObject({ replaced: 1, status: { optime: 5 } });
    expect(view.problems).toEqual([
      'etcd returned older versions of the keys: it was restored from a backup',
    ]);
    expect((await store.read()).replaced).toBe(1);
  },
);

it('a backup from before the previous reset is detected by its leased keys', async () => {
  const { memory, store } = faulty;
  await faulty.lead();
  const early = memory.save();
  for (let index = 0; index < 50; index += 1) memory.transact([], [{ put: '/x', value: '' }], []);
  const write = async (standby: string): Promise<void> => {
    await store.read();
    const [leader, sync] = ['/service/demo/leader', '/service/demo/sync'];
    const value = JSON.stringify({ leader: 'n1', sync_standby: standby, quorum: 0 });
    const own = { put: leader, value: 'n1', leaseId: await faulty.lease() };
    memory.transact([], [own, { put: sync, value }], []);
    await store.read();
  };
  await write('n2');
  const late = memory.save();
  memory.replace();
  memory.restore(early);
  await write('n3');
  memory.restore(late, BUMP);
  // The order of the two values is unknown, so only standbys that are in both count.
  expect(await store.read()).toMatchObject({ replaced: 2, sync: { leader: 'n1', standbys: [] } });
  expect(await store.read()).toMatchObject({ replaced: 2, sync: { leader: 'n1', standbys: [] } });
});

it.each([
  ['off', { leader: null, standbys: [], former: expect.any(Number) }],
  ['on', { leader: 'n1', standbys: ['n2'] }],
] as const)(
  'the /sync of a backup is ignored if synchronous_mode has been %s since',
  async (mode, counts) => {
    const { memory, store } = faulty;
    await faulty.lead();
    const [config, sync] = ['/service/demo/config', '/service/demo/sync'];
    const value = JSON.stringify({ leader: 'n1', sync_standby: 'n2', quorum: 0 });
    const setMode = (word: string) => ({
      put: config,
      value: JSON.stringify({ synchronous_mode: word }),
    });
    memory.transact([], [setMode('on'), { put: sync, value }], []);
    await store.read();
    const backup = memory.save();
    memory.transact([], [setMode(mode), { delete: sync }], []);
    expect((await store.read()).sync).toBeNull();
    memory.replace();
    memory.restore(backup, BUMP);
    expect((await store.read()).sync).toMatchObject(counts);
  },
);

it('writes and deletions by other clients are not mistaken for a restore', async () => {
  const { memory, store } = faulty;
  await faulty.lead();
  const key = '/service/demo/config';
  for (const value of ['1', null, '1', '2']) {
    memory.transact([], [value === null ? { delete: key } : { put: key, value }], []);
    expect((await store.read()).replaced).toBeUndefined();
  }
});

it('reservations that etcd lost remain in force and are written back', async () => {
  const { memory, store } = faulty;
  const backup = memory.save();
  await faulty.lead();
  await store.read();
  memory.replace();
  memory.restore(backup);
  const { timelines } = await store.read();
  expect(timelines).toEqual({ claims: [[1, 'n1']], modRevision: 0, forgotten: true });
  expect(await store.campaign('n1', await faulty.lease(), 1, 0)).toMatchObject({ won: false });
  expect(timelines && (await store.restoreReservations(timelines))).toBe(true);
  expect((await store.read()).timelines).toMatchObject({ claims: [[1, 'n1']] });
  expect((await store.read()).timelines?.forgotten).toBeUndefined();
});

it('reservations survive the deletion of their key, including one that was never read', async () => {
  const { memory, store } = faulty;
  await store.read();
  await faulty.lead();
  memory.transact([], [{ delete: '/service/demo/tenure/timeline' }], []);
  const { timelines } = await store.read();
  expect(timelines).toMatchObject({ claims: [[1, 'n1']], forgotten: true });
});

it('the record of a released reservation is dropped, because its /sync may be gone', async () => {
  const { memory, store } = faulty;
  const key = '/service/demo/tenure/timeline';
  memory.transact([], [{ put: key, value: '[[2,"n1","n2"]]' }], []);
  await store.read();
  memory.transact([], [{ delete: key }], []);
  expect((await store.read()).timelines?.claims).toEqual([[2, 'n1']]);
});

it('reservations of an earlier cluster with the same scope are dropped', async () => {
  const { memory, store } = faulty;
  const cluster = (put: string) =>
    memory.transact([], [{ put: '/service/demo/initialize', value: put }], []);
  cluster('7000000000000000001');
  await store.read();
  await faulty.lead();
  memory.transact([], [{ delete: '/service/demo/tenure/timeline' }], []);
  cluster('7000000000000000002');
  expect((await store.read()).timelines).toBeNull();
});

const syncOf = (...standbys: readonly string[]) => ({ leader: 'n1', standbys, quorum: 0 });

it('the /sync of a backup is ignored until a leader rewrites it', async () => {
  const { memory, store } = faulty;
  const leadership = await faulty.lead();
  await store.writeSync(leadership, syncOf('n2'), 0);
  const { sync: first } = await store.read();
  const backup = memory.save();
  // The client does not read again before etcd is restored.
  expect(await store.writeSync(leadership, syncOf('n3'), first?.modRevision ?? 0)).toBe(true);
  memory.replace();
  memory.restore(backup);
  const { sync } = await store.read();
  expect(sync).toMatchObject({ ...syncOf('n3'), modRevision: first?.modRevision });
  expect(sync?.former).toBeGreaterThan(first?.modRevision ?? 0);
  expect((await store.read()).sync).toEqual(sync);
  const other = faulty.over(memory.client());
  expect(await other.writeSync(leadership, syncOf('n4'), first?.modRevision ?? 0)).toBe(true);
  expect((await store.read()).sync).toMatchObject(syncOf('n4'));
  expect((await store.read()).sync?.former).toBeUndefined();
});

it('the /sync in etcd counts once a leader has had time to rewrite it', async () => {
  const { memory, store, clock } = faulty;
  const leadership = await faulty.lead();
  await store.writeSync(leadership, syncOf('n2'), 0);
  const { sync } = await store.read();
  const backup = memory.save();
  await store.writeSync(leadership, syncOf('n3'), sync?.modRevision ?? 0);
  memory.replace();
  memory.restore(backup);
  expect((await store.read()).sync?.standbys).toEqual(['n3']);
  clock.advance(store.forgetAfterMs);
  memory.transact([], [{ put: '/service/demo/leader', value: 'n1' }], []);
  const is = (state: string): void => {
    const value = JSON.stringify({ conn_url: 'postgres://n1', role: 'primary', state });
    memory.transact([], [{ put: '/service/demo/members/n1', value }], []);
  };
  // The leader key may come from the backup alone, or the leader may have been disconnected since.
  is('starting');
  expect((await store.read()).sync?.standbys).toEqual(['n3']);
  is('running');
  expect((await store.read()).sync?.standbys).toEqual(['n2']);
});

it('a reservation that another member wrote back is not an election', async () => {
  const { memory, store } = faulty;
  await store.writeSync(await faulty.lead(), syncOf('n2'), 0);
  await store.read();
  memory.replace();
  expect((await store.read()).sync).toMatchObject(syncOf('n2'));
  const value = JSON.stringify([[2, 'n3']]);
  memory.transact([], [{ put: '/service/demo/tenure/timeline', value }], []);
  expect((await store.read()).sync).toMatchObject(syncOf('n2'));
  const elected = JSON.stringify({ leader: 'n3', sync_standby: null });
  memory.transact([], [{ put: '/service/demo/sync', value: elected }], []);
  expect((await store.read()).sync).toMatchObject({ leader: 'n3', standbys: [] });
});

it('/sync is remembered if all keys were deleted, but not if only /sync was', async () => {
  const { memory, store } = faulty;
  const leadership = await faulty.lead();
  await store.writeSync(leadership, syncOf('n2'), 0);
  const { sync } = await store.read();
  const { kvs } = memory.now();
  memory.transact([], [{ delete: '/service/demo/sync' }], []);
  expect((await store.read()).sync).toBeNull();
  await store.writeSync(leadership, syncOf('n3'), 0);
  await store.read();
  const all = kvs.map(({ key }) => ({ delete: key }));
  memory.transact([], all, []);
  const view = await store.read();
  expect(view).toMatchObject({ leader: null, sync: { ...syncOf('n3'), modRevision: 0 } });
  expect(view.sync?.former).toBeGreaterThan(sync?.modRevision ?? 0);
});

it('a leader key from a backup is deleted, but a newer one is not', async () => {
  const { store } = faulty;
  const { leaseId, modRevision } = await faulty.lead();
  expect(await store.dropLeaderKey({ leaseId, modRevision: modRevision - 1 })).toBe(false);
  expect((await store.read()).leader?.name).toBe('n1');
  expect(await store.dropLeaderKey({ leaseId, modRevision })).toBe(true);
  expect((await store.read()).leader).toBeNull();
});

it('a backup with the same cluster id is rejected only until earlier deadlines have passed', async () => {
  const { memory, store, client, clock } = faulty;
  await faulty.lead();
  await store.read();
  store.forgetAfterMs = 40_000;
  // The outage before it was longer than that.
  client.fault = () => 'refused connection';
  clock.advance(60_000);
  await expect(store.read()).rejects.toThrow(StoreUnavailable);
  client.fault = () => null;
  memory.wipe();
  await expect(store.read()).rejects.toThrow(StoreUnavailable);
  clock.advance(2001);
  await expect(store.read()).rejects.toThrow(StoreUnavailable);
  expect(await store.read()).toMatchObject({ leader: null, replaced: 1 });
});

it('the /sync of a backup is also ignored if no reservation was known before', async () => {
  const { memory, store } = faulty;
  const first = await faulty.lead();
  await store.writeSync(first, syncOf('n2'), 0);
  const backup = memory.save();
  memory.transact([], [{ delete: '/service/demo/tenure/timeline' }], []);
  const { sync } = await store.read();
  await store.writeSync(first, syncOf('n3'), sync?.modRevision ?? 0);
  memory.replace();
  memory.restore(backup);
  expect((await store.read()).sync).toMatchObject({ standbys: ['n3'] });
});

it('the watch supplies the last election if all keys were deleted right after it', async () => {
  const { memory, store } = faulty;
  let heard = 0;
  const watch = store.watch(() => {
    heard += 1;
  });
  await faulty.lead();
  await vi.waitFor(() => expect(heard).toBeGreaterThan(0));
  const { kvs } = memory.now();
  memory.transact(
    [],
    kvs.map(({ key }) => ({ delete: key })),
    [],
  );
  expect(await store.read()).toMatchObject({ leader: null, elected: { name: 'n1' } });
  memory.replace();
  expect((await store.read()).elected).toBeNull();
  watch.stop();
});

it.each(['its answer', 'one before'])(
  'a campaign decided before a reset is lost if %s reveals the reset',
  async (shown) => {
    const { memory, store } = faulty;
    const leaseId = await faulty.lease();
    const backup = memory.save();
    await store.read();
    memory.replace();
    memory.restore(backup);
    if (shown === 'one before') await store.leaseRemaining('1');
    expect(await store.campaign('n1', leaseId, 2, 0)).toEqual({
      won: false,
      why: 'etcd was restored or replaced since the last read',
    });
    const { leader } = await store.read();
    expect(leader?.name).toBe(shown === 'its answer' ? 'n1' : undefined);
    if (leader === null) expect((await store.campaign('n1', leaseId, 2, 0)).won).toBe(true);
  },
);

it.each([
  ['a restore', BUMP, 0, false],
  ['a restore after a day', BUMP, 86_400_000, false],
  ['writes of others', 1_000_000, 0, true],
  ['writes of others in a day', 100_000_000, 86_400_000, true],
])('S1: an election in a store whose revision was raised as by %s', async (_by, bump, ms, won) => {
  const { memory, store, clock } = faulty;
  const leaseId = await faulty.lease();
  const backup = memory.save();
  await store.read();
  await clock.advance(ms);
  memory.restore(backup, bump);
  expect(await store.campaign('n1', leaseId, 2, 0)).toMatchObject({ won });
  expect((await store.read()).replaced).toBe(won ? undefined : 1);
});
