import { expect, test, vi } from 'vitest';
import { statusForScrapes } from '../../../src/api/metrics/scrape.ts';
import { RealClock } from '../../../src/base/clock.ts';
import { clusterStatus } from './statuses.ts';

test('a scrape uses the previous status when collection hangs or fails, until that is too old', async () => {
  const clock = new RealClock();
  const status = clusterStatus();
  const collect = vi.fn(async () => status);
  const onError = vi.fn();
  const scrape = statusForScrapes(clock, collect, onError);
  expect(await scrape()).toBe(status);

  collect.mockReturnValue(new Promise(() => undefined));
  expect(await scrape()).toBe(status);

  collect.mockRejectedValue(new Error('broken'));
  const later = clock.now() + 20_000;
  vi.spyOn(clock, 'now').mockReturnValue(later);
  expect(await scrape()).toBeNull();
  expect(onError.mock.calls).toEqual([[new Error('broken')]]);
});
