import { expect, it } from 'vitest';
import type { TimelineClaims } from '../../src/core/cluster.ts';
import type { Claim } from '../../src/store/ours.ts';
import { ReturnedClaims } from '../../src/store/returned-claims.ts';

const at = (modRevision: number, ...claims: Claim[]): TimelineClaims => ({ claims, modRevision });

it.each([
  ['the claim that was given back', at(800, [5, 'a'], [6, 'b']), true],
  ['an election of the same member in a restored store', at(120, [5, 'a'], [6, 'b']), false],
  ['an election of another one', at(800, [5, 'a'], [6, 'e']), false],
  ['a claim that was used', at(700, [5, 'a']), false],
])('S5: %s', (_what, found, expected) => {
  const returned = new ReturnedClaims();
  returned.saw(at(700, [5, 'a']));
  returned.saw(at(800, [5, 'a'], [6, 'b']));
  returned.saw(at(900, [5, 'a', 'b'], [6, 'c']));
  expect(returned.has(found)).toBe(expected);
});
