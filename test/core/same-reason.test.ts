/** Which changes of a decision's reason are logged. */
import { expect, it } from 'vitest';
import { decision, sameReason } from '../../src/core/situation.ts';
import * as given from './observations.ts';

const same = (one: string, other: string): boolean =>
  sameReason(decision(given.replica(), 'none', one), decision(given.replica(), 'none', other));

it.each([
  ['node1', 'node2'],
  ['10.0.0.1', '10.0.0.2'],
  ['pg-1', 'pg-2'],
  ['1', '2'],
  ['1s', '2s'],
])('a change from %s to %s is logged', (one, other) => {
  for (const text of ['following a leader (@)', '@ still leads', 'clone @ in progress: copying'])
    expect(same(text.replace('@', one), text.replace('@', other))).toBe(false);
});

it.each([
  ['n2 is ahead at 0/60186B0', 'n2 is ahead at 1A/FF00A8'],
  ['trying again in 10 s', 'trying again in 9 s'],
  ['the lease of 1 lives for 900 ms more', 'the lease of 1 lives for 650 ms more'],
  ['6422928 bytes behind', '7000 bytes behind'],
  ['clone n1 in progress: copying: 5 %', 'clone n1 in progress: copying: 60 %'],
  ['clone n1 in progress: file base/5/1259 (8KB)', 'clone n1 in progress: file base/5/2601 (16KB)'],
])('"%s" is not logged again as "%s"', (one, other) => {
  expect(same(one, other)).toBe(true);
});
