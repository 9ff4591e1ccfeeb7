import { describe, expect, test } from 'vitest';
import { table } from '../../../scripts/lib/table.ts';
import { longestGap } from '../../support/lab/writer.ts';

describe('the longest gap', () => {
  test('is the longest between two acknowledgements', () => {
    expect(longestGap([1, 2, 7, 8], 0, 9)).toEqual({ ms: 5, from: 2, to: 7 });
  });
  test('may begin before the window and end after it', () => {
    expect(longestGap([1, 9, 10], 4, 5)).toEqual({ ms: 8, from: 1, to: 9 });
  });
  test('lasts until the end of the window while nothing is acknowledged', () => {
    expect(longestGap([1, 2], 0, 50)).toEqual({ ms: 48, from: 2, to: 50 });
  });
  test('does not count the time before the first acknowledgement', () => {
    expect(longestGap([40, 42], 0, 43).ms).toBe(2);
  });
});

test('a table is aligned, with its head ruled off', () => {
  expect(
    table(
      [
        ['node', 'lag'],
        ['n1', '5'],
        ['node2', '100'],
      ],
      [1],
    ),
  ).toEqual(['node   lag', '-----  ---', 'n1       5', 'node2  100']);
});
