import { expect, it } from 'vitest';
import { findTakeover } from '../../../scripts/takeovers/evidence.ts';

it.each([
  { given: 'another member overwrites the key', holders: ['n2'], winner: 'n2' },
  { given: 'the leader rewrites its key first', holders: ['n1', 'n3'], winner: 'n3' },
  { given: 'the key expires or is released', holders: [null, 'n2'], winner: undefined },
  { given: 'the key changed only before the fault', holders: [], winner: undefined },
])('the winner of a takeover is $winner when $given', ({ holders, winner }) => {
  const holdings = ['n3', 'n1', ...holders].map((holder, at) => ({ at, holder }));
  expect(findTakeover(holdings, 'n1', 2)?.holder).toBe(winner);
});
