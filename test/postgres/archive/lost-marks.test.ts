import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { segmentsWithLostMarks } from '../../../src/postgres/archive/wal-files.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';

const SIZE = 2 ** 10;

/** One word for each segment: its mark, `-` for none, or `recycled`. Returns the numbers of those with a lost mark. */
async function lost(words: string, timeline = 1): Promise<number[]> {
  const wal = mkdtempSync(join(tmpdir(), 'tenure-marks.'));
  onTestFinished(() => rmSync(wal, { recursive: true }));
  mkdirSync(join(wal, 'archive_status'));
  for (const [number, word] of words.split(' ').entries()) {
    const name = segmentName(1, number * SIZE, SIZE);
    const bytes = Buffer.alloc(SIZE);
    if (word !== 'recycled') bytes.writeBigUInt64LE(BigInt(number * SIZE), 8);
    writeFileSync(join(wal, name), bytes);
    if (['ready', 'done'].includes(word))
      writeFileSync(join(wal, 'archive_status', `${name}.${word}`), '');
  }
  return (await segmentsWithLostMarks(wal, timeline)).map((name) => Number(name.slice(-2)));
}

it.each([
  ['the segment before the current one', 'done - - recycled', [1]],
  ['several, although later ones have marks', 'done - - ready - recycled', [1, 2]],
  ['not the current segment', 'done ready -', []],
  ['not the current segment before recycled ones', 'done - recycled recycled', []],
  ['none from before archiving was turned on', '- - done -', []],
  ['none while nothing has been marked', '- - -', []],
])('finds %s', async (_, words, expected) => {
  expect(await lost(words)).toEqual(expected);
});

it('leaves earlier timelines alone', async () => {
  expect(await lost('done - - -', 2)).toEqual([]);
});
