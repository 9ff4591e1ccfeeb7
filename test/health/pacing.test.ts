/** How a collection shares the event loop. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { staggered } from '../../src/base/staggered.ts';
import { watchOverload } from '../../src/daemon/health/overload.ts';
import { ManualClock } from '../store/manual-clock.ts';

it('begins a task when the previous one has failed or had its time', async () => {
  const clock = new ManualClock();
  const inTurn = staggered(clock, 100);
  const hangs = vi.fn(() => new Promise<never>(() => undefined));
  await expect(inTurn(() => Promise.reject(new Error('refused')))).rejects.toThrow('refused');
  for (let count = 0; count < 3; count++) void inTurn(hangs);
  for (const begun of [1, 2, 3]) {
    await setImmediate();
    expect(hangs).toHaveBeenCalledTimes(begun);
    clock.advance(100);
  }
});

it('tells late timers from a long wait', () => {
  const clock = new ManualClock();
  const [waited, stalled] = [watchOverload(clock), watchOverload(clock)];
  clock.advance(5000);
  expect(waited()).toBe(false);
  const later = clock.now() + 1000;
  clock.now = () => later;
  expect(stalled()).toBe(true);
});

it('does not blame a few late timers for a long wait', () => {
  const clock = new ManualClock();
  const wasOverloaded = watchOverload(clock);
  clock.advance(5000);
  const later = clock.now() + 400;
  clock.now = () => later;
  expect(wasOverloaded()).toBe(false);
});
