import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { whileProgressing } from '../../src/base/progress.ts';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

const clock = Object.assign(new RealClock(), { now: () => Date.now() });
const HOUR = 3_600_000;
const STALLED = 'the copy made no progress for 10 s';

it.each([
  ['advances', { measure: clock.now }, ['done', HOUR]],
  ['stops after a minute', { measure: () => Math.min(60_000, Date.now()) }, [STALLED, 70_000]],
  ['cannot be measured', { measure: () => Promise.reject(new Error()) }, [STALLED, 10_000]],
  ['is measured on a hung disk', { measure: () => new Promise<null>(() => {}) }, [STALLED, 10_000]],
  [
    'has a limit',
    { measure: clock.now, limitMs: 30_000 },
    ['the copy did not finish within its limit of 30 s', 30_000],
  ],
  [
    'is cancelled',
    { measure: clock.now, signal: AbortSignal.abort() },
    ['the copy was cancelled', 0],
  ],
])('an hour of work that %s', async (_name, wait, expected) => {
  const work = clock.wait(HOUR).then(() => 'done');
  const outcome = whileProgressing(clock, { what: 'the copy', stallMs: 10_000, ...wait }, work)
    .catch((error) => error.message)
    .then((text) => [text, Date.now()]);
  await vi.advanceTimersByTimeAsync(HOUR);
  expect(await outcome).toEqual(expected);
});
