/** PostgreSQL's page checksum, as in `src/include/storage/checksum_impl.h`. */

const WORDS = 2048;
const SUMS = 32;
const FNV_PRIME = 16_777_619;
/** The word whose lower half is pd_checksum. */
const CHECKSUM_WORD = 2;

const BASE_OFFSETS = Int32Array.of(
  ...[0x5b1f36e9, 0xb8525960, 0x02ab50aa, 0x1de66d2a, 0x79ff467a, 0x9bb9f8a3, 0x217e7cd2],
  ...[0x83e13d2c, 0xf8d4474f, 0xe39eb970, 0x42c6ae16, 0x993216fa, 0x7b093b5d, 0x98daff3c],
  ...[0xf718902a, 0x0b1c9cdb, 0xe58f764b, 0x187636bc, 0x5d7b3bb1, 0xe73de7de, 0x92bec979],
  ...[0xcca6c0b2, 0x304a0979, 0x85aa43d4, 0x783125bb, 0x6ca8eaa2, 0xe407eac6, 0x4b5cfc3e],
  ...[0x9fbf8c76, 0x15ca20be, 0xf2ca9fd3, 0x959bd756],
);

export function mix(sum: number, value: number): number {
  const both = sum ^ value;
  return Math.imul(both, FNV_PRIME) ^ (both >>> 17);
}

/**
 * @param start the index of the page's first word
 * @param block counted from the start of the fork
 */
export function checksumOf(words: Int32Array, start: number, block: number): number {
  const stored = words[start + CHECKSUM_WORD] as number;
  words[start + CHECKSUM_WORD] = stored & ~0xffff;
  let result = block;
  // Four sums advance together, because each step of one sum has to wait for the previous step.
  for (let first = 0; first < SUMS; first += 4) {
    let a = BASE_OFFSETS[first] as number;
    let b = BASE_OFFSETS[first + 1] as number;
    let c = BASE_OFFSETS[first + 2] as number;
    let d = BASE_OFFSETS[first + 3] as number;
    for (let at = start + first; at < start + WORDS; at += SUMS) {
      a = mix(a, words[at] as number);
      b = mix(b, words[at + 1] as number);
      c = mix(c, words[at + 2] as number);
      d = mix(d, words[at + 3] as number);
    }
    result ^= finish(a) ^ finish(b) ^ finish(c) ^ finish(d);
  }
  words[start + CHECKSUM_WORD] = stored;
  return ((result >>> 0) % 65_535) + 1;
}

const finish = (sum: number): number => mix(mix(sum, 0), 0);
