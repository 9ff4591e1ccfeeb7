import { expect, it } from 'vitest';
import { rateBefore, regainedAt } from '../../../scripts/bench/tutorial/throughput.ts';

const every = (ms: number, from: number, to: number) =>
  Array.from({ length: (to - from) / ms }, (_, index) => from + index * ms);

it('takes the rate from the ten seconds before the fault', () => {
  expect(rateBefore([...every(100, 0, 5000), ...every(10, 5000, 20_000)], 15_000)).toBe(100);
});

it('finds the first second after the outage that has 80% of the rate', () => {
  const slow = [...every(10, 0, 10_000), ...every(20, 12_000, 15_000)];
  expect(regainedAt(slow, 12_000, 100)).toBeUndefined();
  expect(regainedAt([...slow, ...every(10, 15_000, 17_000)], 12_000, 100)).toBe(14_600);
});
