import { expect, test, vi } from 'vitest';
import { StoreUnavailable } from '../../src/store/keyvalue.ts';
import { doubling, NO_RESULT, retry, UNKNOWN_OUTCOME } from '../../src/store/retry.ts';

test('doubles the pause up to its limit, and does not pause after the last attempt', async () => {
  const waits: number[] = [];
  const pause = { backoff: doubling(50, 400), wait: async (ms: number) => void waits.push(ms) };
  expect(await retry({ on: NO_RESULT, attempts: 6, pause }, async () => null)).toBeNull();
  expect(waits).toEqual([50, 100, 200, 400, 400]);
});

test.each([
  { unknown: true, time: true, calls: 3 },
  { unknown: true, time: false, calls: 1 },
  { unknown: false, time: true, calls: 1 },
])(
  'repeats only a write of unknown outcome, while time is left: %j',
  async ({ unknown, time, calls }) => {
    const error = new StoreUnavailable('timed out', unknown);
    const write = vi.fn(() => Promise.reject(error));
    await expect(
      retry({ on: UNKNOWN_OUTCOME, attempts: 3, hasTime: () => time }, write),
    ).rejects.toBe(error);
    expect(write).toHaveBeenCalledTimes(calls);
  },
);
