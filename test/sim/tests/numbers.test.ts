import { expect, test } from 'vitest';
import { Numbers } from '../../../scripts/sim/numbers.ts';

test('threads get each number of a range once', () => {
  const one = Numbers.between(5, 7);
  const other = new Numbers(one.shared);
  expect([one.next(), other.next(), one.next(), other.next()]).toEqual([5, 6, null, null]);
});

test('no thread gets a number after one has closed the range', () => {
  const one = Numbers.between(1000, 2000);
  const other = new Numbers(one.shared);
  expect(other.next()).toBe(1000);
  one.close();
  expect([one.next(), other.next()]).toEqual([null, null]);
});
