/** Node's timers end at once when they are told to wait for more than 24.8 days. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RealClock, untilTick } from '../../src/base/clock.ts';

const DAY_MS = 86_400_000;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
});
afterEach(() => {
  vi.useRealTimers();
});

it('a delay of 30 days, as in primary_start_timeout: 30d, does not fire after 1 ms', async () => {
  const clock = new RealClock();
  const ended: string[] = [];
  clock.after(30 * DAY_MS, () => ended.push('after'));
  void clock.wait(30 * DAY_MS).then(() => ended.push('wait'));
  await vi.advanceTimersByTimeAsync(24 * DAY_MS);
  expect(ended).toEqual([]);
  await vi.advanceTimersByTimeAsync(DAY_MS);
  expect(ended).toEqual(['after', 'wait']);
});

it.each([
  [1000, 250],
  [1040, 210],
  [1240, 10],
  // The timer for 1250 has fired early.
  [1249, 250],
])('at %d ms, the next tick of 250 ms is %d ms away', (now, ms) => {
  expect(untilTick({ now: () => now }, 250)).toBe(ms);
});
