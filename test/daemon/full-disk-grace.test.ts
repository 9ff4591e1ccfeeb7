import { expect, it } from 'vitest';
import { Grace } from '../../src/daemon/full-disk-grace.ts';
import { largestUsers } from '../../src/postgres/reserve/session-choice.ts';

const MB = 1024 ** 2;

/** Measures every 100 ms. @returns the time of the refusal, and the number of searches until then */
async function refusalOf(
  megabytesAt: (ms: number) => number,
  search: () => Promise<boolean>,
  isSpent = false,
): Promise<[ms: number | null, searches: number]> {
  let [now, searches] = [0, 0];
  const grace = new Grace({ now: () => now }, () => {
    searches++;
    return search();
  });
  for (; now <= 60_000; now += 100) {
    if (grace.isOver(megabytesAt(now) * MB, isSpent)) return [now, searches];
    await Promise.resolve();
  }
  return [null, searches];
}

const nobody = () => Promise.resolve(false);
const somebody = () => Promise.resolve(true);
const never = () => new Promise<boolean>(() => undefined);

it.each([
  ['the disk keeps filling, and no session explains it', (ms: number) => -ms, nobody, [200, 1]],
  ['other files have filled it', () => -40, nobody, [5100, 1]],
  [
    'a query takes the last bytes and fails during the search',
    (ms: number) => (ms === 0 ? -10 : Math.max(ms, 3000) - 3040),
    nobody,
    [null, 1],
  ],
  [
    'a failed query frees its space after 3 s',
    (ms: number) => Math.max(ms, 3000),
    nobody,
    [null, 1],
  ],
  ['large files take long to delete', (ms: number) => ms - 1e6, somebody, [null, 1]],
  ['ending sessions does not stop the growth', (ms: number) => -ms, somebody, [600, 3]],
  ['PostgreSQL does not answer', () => -40, never, [10_000, 1]],
])('the time of the refusal if %s', async (_if, room, search, expected) => {
  expect(await refusalOf(room, search)).toEqual(expected);
});

it('waits less for PostgreSQL once the reserve is spent', async () => {
  expect(await refusalOf(() => -40, never, true)).toEqual([1000, 1]);
});

it.each([
  ['a large sort, and not a small one', [5, 900], 40, [900]],
  ['all sorts of a similar size', [300, 5, 400], 40, [400, 300]],
  ['as many small ones as are needed', [30, 6, 6, 6], 40, [30, 6, 6]],
  ['none if that would not help', [10, 5, 0], 40, []],
])('ends %s', (_which, sizes, needed, ended) => {
  const users = sizes.map((bytes, pid) => ({ pid, bytes, builds: false }));
  expect(largestUsers(users, needed).map(({ bytes }) => bytes)).toEqual(ended);
});
