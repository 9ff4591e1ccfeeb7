/** Only one probe of the data disk runs at a time, whatever its outcome (field D67). */
import { mkdtempSync, readdirSync, rmSync, statSync, utimesSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Parts } from '../../../src/postgres/parts.ts';
import { DiskProbe, touch } from '../../../src/postgres/probe/disk-probe.ts';
import { WalFlush } from '../../../src/postgres/probe/wal-flush.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const settle = async (): Promise<void> => {
  for (let turn = 0; turn < 5; turn++) await Promise.resolve();
};

it('is pending for as long as the disk does not answer, and never more than one', async () => {
  const clock = new ManualClock();
  const ends: (() => void)[] = [];
  const probe = new DiskProbe(clock, () => new Promise((resolve) => ends.push(resolve)));
  expect(probe.pendingSince).toBeNull();
  const begunAt = clock.now();
  for (let second = 0; second < 60; second++) {
    probe.startIfDue();
    clock.advance(1000);
  }
  expect(probe.pendingSince).toBe(begunAt);
  expect(ends).toHaveLength(1);
  ends[0]?.();
  await settle();
  expect(probe.pendingSince).toBeNull();
});

it.each([
  ['an answer', () => Promise.resolve()],
  ['a refusal', () => Promise.reject(new Error('EROFS'))],
])('is made again five seconds after %s', async (_what, touch) => {
  const clock = new ManualClock();
  let begun = 0;
  const probe = new DiskProbe(clock, () => {
    begun += 1;
    return touch();
  });
  probe.startIfDue();
  await settle();
  expect(probe.pendingSince).toBeNull();
  clock.advance(4999);
  probe.startIfDue();
  expect(begun).toBe(1);
  clock.advance(1);
  probe.startIfDue();
  expect(begun).toBe(2);
});

it('sets the timestamps of a path that exists', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'tenure-disk.'));
  utimesSync(folder, 1, 1);
  await touch(folder);
  expect(statSync(folder).mtimeMs).toBeGreaterThan(1000);
  rmSync(folder, { recursive: true });
  await expect(touch(folder)).rejects.toThrow('ENOENT');
});

it('times a flush to the disk of pg_wal, and leaves no file there', async () => {
  const wal = mkdtempSync(join(tmpdir(), 'tenure-disk.'));
  const parts = { places: { wal }, postmaster: { current: () => null } };
  const flush = await new WalFlush(parts as unknown as Parts).measure(() => undefined);
  expect(flush.device).toBe(statSync(wal).dev);
  expect(flush.ms).toBeGreaterThan(0);
  expect(readdirSync(wal)).toEqual([]);
  rmSync(wal, { recursive: true });
});
