import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

const rewinding = (phase: string, heardAgo: number) =>
  ({
    kind: 'rewind',
    detail: 'gone',
    phase,
    startedAt: 0,
    heardAt: given.NOW - heardAgo,
    outcome: null,
  }) as const;
const { ttlMs } = given.settings();

it.each([
  ['pg_rewind: copying', ttlMs + 1, 'busy.source-gone'],
  ['pg_rewind: copying', 1000, 'busy.wait'],
  ['crash recovery', ttlMs + 1, 'busy.wait'],
  ['syncing the data directory', ttlMs + 1, 'busy.wait'],
])('without its source, a rewind in "%s" that was idle for %d ms: %s', (phase, ago, rule) => {
  expect(decide(given.replica({ job: rewinding(phase, ago) })).rule).toBe(rule);
});

it('a forced reinitialize cancels a rewind', () => {
  const request = { id: 1, do: 'reinitialize', force: true, fromLeader: false } as const;
  const { steps } = decide(given.replica({ job: rewinding('pg_rewind', 0), request }));
  expect(steps).toEqual([{ do: 'cancelJob' }]);
});

it.each([
  [false, false, 'keep'],
  [true, false, undefined],
  [false, true, undefined],
])('removal allowed on failure: %s, on divergence: %s', (onFailure, onDivergence, oldData) => {
  const [step] = decide(
    given.replica({
      postgres: given.stopped('in production', { interrupted: 'rewind' }),
      upstream: given.known(given.upstream()),
      settings: given.settings({
        removeDataDirectoryOnRewindFailure: onFailure,
        removeDataDirectoryOnDivergedTimelines: onDivergence,
      }),
    }),
  ).steps;
  expect(step?.do === 'startJob' && step.job.kind === 'clone' && step.job.oldData).toBe(oldData);
});
