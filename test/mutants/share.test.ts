import { expect, it } from 'vitest';
import { shareOf } from './share.ts';

const MUTANTS = [1, 2, 3, 4, 5, 6, 7];

it('the shares together hold every mutant once', () => {
  const shares = ['1/3', '2/3', '3/3'].map((share) => shareOf(MUTANTS, share));
  expect(shares).toEqual([
    [1, 4, 7],
    [2, 5],
    [3, 6],
  ]);
  expect(shareOf(MUTANTS, undefined)).toEqual(MUTANTS);
});

it.each(['0/3', '4/3', '1/0', '2', '', 'half'])('refuses the share "%s"', (share) => {
  expect(() => shareOf(MUTANTS, share)).toThrow('allowed: K/N');
});
