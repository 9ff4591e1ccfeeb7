/** When space counts as short, and the measurement of a disk that hangs. */
import { tmpdir } from 'node:os';
import { expect, it, vi } from 'vitest';
import { growthOf, type Sample, shortageOf, withSample } from '../../src/base/free-space.ts';
import { type DiskSources, DiskWatch } from '../../src/postgres/space/disk-watch.ts';
import { ManualClock } from '../store/manual-clock.ts';

const GB = 1024 ** 3;

it.each<[string, number, (minute: number) => number, string | null]>([
  ['99.9% full', 1000, () => 999, 'error'],
  ['a small disk at 90%', 20, () => 18, 'warning'],
  ['a large disk at 90%', 250, () => 225, null],
  ['a burst of a minute', 100, (minute) => 60 + 20 * Math.min(1, Math.max(0, minute - 35)), null],
  ['a load of five minutes into an empty disk', 20, (minute) => Math.min(minute, 5), null],
  ['ten minutes from full', 100, (minute) => 50 + 4 * Math.min(minute, 4), 'warning'],
  ['eight hours from full', 100, (minute) => 50 + minute / 10, 'warning'],
  ['three days from full', 100, (minute) => 50 + minute / 100, null],
])('%s', (_, size, usedAt, expected) => {
  let samples: readonly Sample[] = [];
  let first: string | null = null;
  for (let minute = 0; minute < 60; minute += 0.25) {
    const now = { at: minute * 60_000, usedBytes: usedAt(minute) * GB };
    samples = withSample(samples, now);
    const growth = growthOf(samples, now);
    first ??= shortageOf({ ...now, freeBytes: size * GB - now.usedBytes, growth });
  }
  expect(first).toBe(expected);
  expect(samples.length).toBeLessThan(130);
});

it('measures a file system once, and waits for a hung one only once', async () => {
  const clock = new ManualClock();
  const directories = vi
    .fn<DiskSources['directories']>(() => new Promise(() => undefined))
    .mockResolvedValueOnce([
      ['data', tmpdir()],
      ['tablespace', `${tmpdir()}/not/yet`],
    ]);
  const watch = new DiskWatch(clock, { directories, holders: async () => [] });
  expect(await watch.read()).toMatchObject({ value: [{ uses: ['data', 'tablespace'] }] });
  const slow = watch.read();
  clock.advance(1000);
  expect((await slow).known).toBe(true);
  clock.advance(60_000);
  expect(await watch.read()).toEqual({ known: false, why: 'the disk: no answer in 500 ms' });
  expect(directories).toHaveBeenCalledTimes(2);
});
