/** etcd's leadership leaves a machine that cannot replicate, and is not given to a slow one. */
import { describe, expect, it } from 'vitest';
import { nextEtcdChange } from '../../../src/machines/etcd/membership.ts';
import { type OwnMember, StuckLeaderWatch } from '../../../src/machines/etcd/stuck-leader.ts';
import { writesQuickly } from '../../../src/machines/etcd/successor.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const STUCK = { leads: true, voters: 3, appends: true, commits: false, writeMs: 2500 };

describe('in a minute, the own member is restarted', () => {
  it.each<[number, string, Partial<typeof STUCK>]>([
    [1, 'it leads and commits nothing', {}],
    [0, 'it commits', { commits: true }],
    [0, 'it is idle', { appends: false }],
    [0, 'it follows', { leads: false }],
    [0, 'it is the only voter', { voters: 1 }],
    [0, 'it refuses writes at once', { writeMs: 5 }],
  ])('%i times if %s', async (expected, _when, changes) => {
    const { leads, voters, appends, commits, writeMs } = { ...STUCK, ...changes };
    const clock = new ManualClock();
    let restarts = 0;
    const member = {
      walStamp: async () => String(appends && clock.now()),
      status: async () => ({
        id: 'a',
        leaderId: leads ? 'a' : 'b',
        index: commits ? clock.now() : 7,
      }),
      voters: async () => voters,
      tryWrite: async () => clock.advance(writeMs),
      restart: async () => void restarts++,
    };
    const watch = new StuckLeaderWatch(clock, member as unknown as OwnMember);
    for (const end = clock.now() + 60_000; clock.now() < end; clock.advance(1000))
      await watch.check();
    expect(restarts).toBe(expected);
  });
});

it.each<[string, number, number[], boolean]>([
  ['is well', 1, [5, 5, 5], true],
  ['stalls once', 1, [900, 5, 5, 5], true],
  ['is far away', 80, [250, 250, 250], true],
  ['has a slow disk', 1, [5, 200, 200, 200], false],
  ['cannot write', 1, [], false],
])('tries a follower that %s', async (_what, pingMs, writesMs, expected) => {
  const clock = new ManualClock();
  const tryWrite = async (): Promise<void> => {
    const ms = writesMs.shift();
    if (ms === undefined) throw new Error('no answer');
    clock.advance(ms);
  };
  const ping = async (): Promise<void> => clock.advance(pingMs);
  expect(await writesQuickly(clock, { ping, tryWrite })).toBe(expected);
});

it.each([
  [['b'], [], 'c'],
  [['b', 'c'], [], undefined],
  [['b', 'c'], ['a'], 'b'],
])('with %j slow and %j drained, moves the leadership to %s', (slow, drained, expected) => {
  const all = ['a', 'b', 'c'];
  const change = nextEtcdChange({
    members: all.map((address) => ({ id: address, address, learner: false, healthy: true })),
    machines: all.map((address) => ({ address, witness: false, ready: false })),
    ...{ leaderId: 'a', primary: 'a', removed: [], slow, drained },
  });
  expect(change?.address).toBe(expected);
});
