/** A partial record that a crash left after the timeline switch point. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeEach, expect, it } from 'vitest';
import { clearPartialRecord } from '../../../src/postgres/wal/partial-record.ts';

const wal = mkdtempSync(join(tmpdir(), 'tenure-branch-'));
afterAll(() => rmSync(wal, { recursive: true }));

/** More than is read in one go. */
const SEGMENT = 4 * 1024 * 1024;
const branch = { timeline: 1, switchLsn: 3 * SEGMENT + 4096, segmentSize: SEGMENT };
const path = join(wal, '000000010000000000000003');
beforeEach(() => writeFileSync(path, Buffer.alloc(SEGMENT, 7)));
const cleared = (): boolean =>
  readFileSync(path)
    .subarray(4096)
    .every((byte) => byte === 0);

it('clears the data after the switch point, and nothing before it', async () => {
  expect(await clearPartialRecord(wal, branch, async () => branch.switchLsn)).toBe(true);
  expect(cleared()).toBe(true);
  expect(
    readFileSync(path)
      .subarray(0, 4096)
      .every((byte) => byte === 7),
  ).toBe(true);
  const asked = (): Promise<number> => Promise.reject(new Error('asked without need'));
  expect(await clearPartialRecord(wal, branch, asked)).toBe(false);
});

it.each([
  ['complete records', branch.switchLsn + 8],
  ['it is not known what', null],
])('leaves %s', async (_what, end) => {
  expect(await clearPartialRecord(wal, branch, async () => end)).toBe(false);
  expect(cleared()).toBe(false);
});

it('does without a segment that is not there', async () => {
  expect(await clearPartialRecord(wal, { ...branch, timeline: 2 }, async () => 0)).toBe(false);
});

it('finds data far beyond the switch point', async () => {
  const far = Buffer.alloc(SEGMENT);
  far[SEGMENT - 1] = 7;
  writeFileSync(path, far);
  expect(await clearPartialRecord(wal, branch, async () => branch.switchLsn)).toBe(true);
  expect(cleared()).toBe(true);
});
