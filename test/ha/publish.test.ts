/** What a leader publishes in its HA cycles, and when it must not. */

import { expect, it, vi } from 'vitest';
import { Publisher, type PublishOptions } from '../../src/ha/publish.ts';
import { LeaseGone, StoreUnavailable } from '../../src/store/keyvalue.ts';
import * as given from '../core/observations.ts';

async function written(asks: boolean): Promise<readonly string[]> {
  const lists: string[] = [];
  const confirmed: unknown[] = [];
  const list = { writing: () => undefined, wrote: (names: unknown) => confirmed.push(names) };
  const leadership = { leaseId: 'lease-n1', modRevision: 5 };
  const nothing = async (): Promise<boolean> => true;
  const options = {
    name: 'n1',
    clock: { now: () => 0 },
    lease: { leadership, facts: () => ({ leaseId: null }) },
    status: { record: () => ({ apiUrl: 'http://n1/patroni' }) },
    failsafe: { asks, list },
    store: {
      writeStatus: nothing,
      writeFailsafe: async (_leadership: unknown, members: object) => {
        lists.push(Object.keys(members).join());
        return true;
      },
    },
  } as unknown as PublishOptions;
  const seen = given.leader({ settings: given.settings({ failsafeMode: true }) });
  await new Publisher(options).publish(seen);
  expect(confirmed).toHaveLength(lists.length);
  return lists;
}

it('adds no member to /failsafe during failsafe rounds', async () => {
  expect(await written(false)).toEqual(['n1,n2,n3']);
  expect(await written(true)).toEqual([]);
});

it('keeps members in /failsafe for one ttl after an outage of etcd has ended all leases', async () => {
  let [now, leaseId] = [0, 'first'];
  const writeFailsafe = vi.fn();
  const publisher = new Publisher({
    name: 'n1',
    clock: { now: () => now },
    lease: { leadership: {}, facts: () => ({ leaseId }) },
    status: { postgres: null, record: () => ({ apiUrl: 'n1' }) },
    failsafe: { list: { writing: vi.fn() } },
    store: { writeMember: vi.fn(), writeStatus: vi.fn(), writeFailsafe },
  } as unknown as PublishOptions);
  const settings = given.settings({ failsafeMode: true });
  const failsafe = { n1: 'n1', n2: 'n2', n3: 'n3' };
  const listedWithoutKeys = async (): Promise<string[]> => {
    const cluster = given.known(given.cluster({ members: [], failsafe }));
    await publisher.publish(given.leader({ settings, cluster }));
    return Object.keys(writeFailsafe.mock.lastCall?.[1]);
  };
  expect(await listedWithoutKeys()).toEqual(['n1']);
  leaseId = 'second';
  expect(await listedWithoutKeys()).toEqual(['n1', 'n2', 'n3']);
  now += settings.ttlMs - 1;
  expect(await listedWithoutKeys()).toEqual(['n1', 'n2', 'n3']);
  now += 1;
  expect(await listedWithoutKeys()).toEqual(['n1']);
});

it.each([
  ['as it was written: never', 'lease-n2', given.cluster().initialize, [1, 1]],
  ['on the lease of a backup: after the tick', 'former', given.cluster().initialize, [1, 2]],
  ['lost in an emptied store: at once', 'former', { kind: 'absent' }, [2, 2]],
] as const)('a member key is written again, %s', async (_when, leaseId, initialize, expected) => {
  let writes = 0;
  const publisher = new Publisher({
    name: 'n2',
    clock: { now: () => 0 },
    lease: { facts: () => ({ leaseId: 'lease-n2' }) },
    status: { postgres: null, record: () => ({}) },
    store: {
      writeMember: async () => {
        writes += 1;
      },
    },
  } as unknown as PublishOptions);
  await publisher.member(10_000);
  const members = [given.member('n2', { leaseId })];
  const cluster = given.known(given.cluster({ members, initialize }));
  await publisher.announce(given.replica({ cluster }), 'lease-n2');
  const early = writes;
  await publisher.member(10_000);
  expect([early, writes]).toEqual(expected);
});

it('/status is written once per loop_wait, and at once if it was deleted', async () => {
  const writeStatus = vi.fn();
  const publisher = new Publisher({
    clock: { now: () => 0 },
    lease: { leadership: {}, facts: () => ({ leaseId: null }) },
    store: { writeStatus },
  } as unknown as PublishOptions);
  await publisher.publish(given.leader());
  await publisher.publish(given.leader());
  expect(writeStatus).toHaveBeenCalledTimes(1);
  const status = { optime: null, slots: {}, retainSlots: [] };
  await publisher.publish(given.leader({ cluster: given.known(given.cluster({ status })) }));
  expect(writeStatus).toHaveBeenCalledTimes(2);
});

it.each([
  [new LeaseGone('the lease is gone'), 1],
  [new StoreUnavailable('no answer', false), 0],
])(
  'asks for another lease at once where its key is refused for want of one: %s',
  async (error, times) => {
    let hurried = 0;
    const publisher = new Publisher({
      clock: { now: () => 0 },
      lease: { facts: () => ({ leaseId: 'lease-n2' }), renewNow: () => (hurried += 1) },
      status: { postgres: null, record: () => ({}) },
      store: { writeMember: () => Promise.reject(error) },
    } as unknown as PublishOptions);
    await expect(publisher.member(0)).rejects.toBe(error);
    expect(hurried).toBe(times);
  },
);
