/** Byte-by-byte comparison of two servers' WAL. */
import { expect, it } from 'vitest';
import { sameBytes } from '../../../src/postgres/wal/same-wal.ts';

const PAGE = 8192;
const FROM = 2 * PAGE;

/** Two pages that were written up to `end`, whose records consist of `byte`. */
function wal(end: number, byte = 7): Buffer {
  const bytes = Buffer.alloc(2 * PAGE);
  bytes.fill(byte, 0, end);
  for (const page of [0, PAGE]) {
    if (end <= page) continue;
    bytes.fill(0, page, page + 24);
    bytes.writeBigUInt64LE(BigInt(FROM + page), page + 8);
  }
  return bytes;
}

it.each([
  ['the same', wal(9000), wal(9000), true],
  ['other records', wal(9000, 8), wal(9000), false],
  ['more than is there', wal(9000), wal(8500).subarray(0, 8500), false],
  ['nothing in the rest of its last page', wal(8500), wal(9000), null],
  ['a last page that was never written', wal(PAGE), wal(9000), null],
  ['nothing there to compare with, and nothing here', wal(0), Buffer.alloc(0), null],
])('%s', (_what, ours, theirs, same) => {
  expect(sameBytes(ours, theirs, FROM)).toBe(same);
});

it('a stale page in a recycled segment counts as unwritten', () => {
  const ours = wal(9000, 8);
  ours.writeBigUInt64LE(1n, PAGE + 8);
  ours.fill(7, 24, PAGE);
  expect(sameBytes(ours, wal(9000), FROM)).toBeNull();
});
