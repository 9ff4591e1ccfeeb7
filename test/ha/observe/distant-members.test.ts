/** Members without a key get more time to answer where the network is slow. */
import { expect, it } from 'vitest';
import { completeObservation, type Sources } from '../../../src/ha/observe/observe.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

it.each([
  [2, 200],
  [80, 400],
  [2500, 1000],
])('after a cycle of %i ms they have %i ms', async (cycleMs, limitMs) => {
  const limits: number[] = [];
  const clock = new ManualClock();
  const ask = async (_members: unknown, ms: number): Promise<never[]> => {
    limits.push(ms);
    return [];
  };
  const now = clock.now();
  const cluster = given.known(given.cluster({ leader: null }));
  const seen = { since: now - cycleMs, now, cluster, postgres: given.running(given.standbySql()) };
  await completeObservation({ clock, peers: { ask } } as unknown as Sources, seen, given.leader());
  expect(limits).toEqual([2000, limitMs]);
});
