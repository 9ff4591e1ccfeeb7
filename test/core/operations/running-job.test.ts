/** The text for a job that is in progress. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

it.each([
  ['bootstrap', '', 'bootstrap in progress: initdb'],
  ['clone', 'n1', 'clone from n1 in progress: initdb'],
] as const)('%s %s', (kind, detail, why) => {
  const job = { ...given.ended(kind, true, detail), outcome: null, phase: 'initdb' };
  expect(decide(given.replica({ job }))).toMatchObject({ rule: 'busy.wait', why });
});
