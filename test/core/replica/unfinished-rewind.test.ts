import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import * as given from '../observations.ts';

const rewinding = (stage: 'reading-source' | 'other', heardAgo: number) =>
  ({
    kind: 'rewind',
    ...given.copyOf('gone'),
    stage,
    phase: '',
    startedAt: 0,
    heardAt: given.NOW - heardAgo,
    outcome: null,
  }) as const;
const { ttlMs } = given.settings();

it.each([
  ['reading-source', ttlMs + 1, 'busy.source-gone'],
  ['reading-source', 1000, 'busy.wait'],
  ['other', ttlMs + 1, 'busy.wait'],
] as const)(
  'without its source, a rewind in "%s" that was idle for %d ms: %s',
  (stage, ago, rule) => {
    expect(decide(given.replica({ job: rewinding(stage, ago) })).rule).toBe(rule);
  },
);

it('a forced reinitialize cancels a rewind', () => {
  const request = { id: 1, do: 'reinitialize', force: true, fromLeader: false } as const;
  const { steps } = decide(given.replica({ job: rewinding('reading-source', 0), request }));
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
