import { expect, it } from 'vitest';
import { type FsyncTotals, recentFsyncMs } from '../../../src/store/etcd/recent-fsync.ts';
import { ManualClock } from '../manual-clock.ts';

/** A million fsyncs of 1 ms. */
const OLD: FsyncTotals = { seconds: 1000, count: 1_000_000 };

it.each<[string, number[], number | null, number]>([
  ['an old member whose disk has become slow', [300, 250, 400], 300, 3],
  ['a throttled disk that lets the first write pass', [2, 200, 200], 200, 3],
  ['a fast disk', [2, 2, 2], 2, 3],
  ['a single slow fsync', [300, 2, 2], 2, 3],
  ['a disk so slow that one trial must do', [1500], 1500, 1],
  ['a member that refuses writes', [], null, 3],
])('measures %s', async (_what, fsyncsMs, expected, expectedWrites) => {
  const clock = new ManualClock();
  let [totals, writes] = [OLD, 0];
  const write = async (): Promise<void> => {
    const ms = fsyncsMs[writes++];
    if (ms === undefined) throw new Error('permission denied');
    clock.advance(ms);
    totals = { seconds: totals.seconds + ms / 1000, count: totals.count + 1 };
  };
  const found = await recentFsyncMs({ clock, write, readTotals: async () => totals }, OLD);
  expect([found, writes]).toEqual([expected, expectedWrites]);
});
