import { expect, test } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { ControlFile, Observation } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

/** n2 reached timeline 2 with its last checkpoint on timeline 1. pg_rewind to n1 has just succeeded. */
function rewound(change: Partial<ControlFile>, timeline = 1): Observation {
  const state = 'shut down in recovery';
  const control = given.known(given.control({ state, minRecoveryEndTimeline: 2, ...change }));
  const walEnd = given.known({ timeline: 2, lsn: 9000 });
  const members = [given.member('n1', { role: 'primary', timeline }), given.member('n2')];
  return given.replica({
    postgres: given.stopped(state, { standbySignal: true, control, walEnd }),
    cluster: given.known(given.cluster({ members })),
    upstream: given.known(given.upstream()),
    job: given.ended('rewind', true),
  });
}

test('data that a rewind has left on a later timeline are neither started nor given up', () => {
  const settings = given.settings({
    removeDataDirectoryOnRewindFailure: true,
    removeDataDirectoryOnDivergedTimelines: true,
  });
  const { why, steps } = decide({ ...rewound({}), settings });
  expect(why).toMatch(/^not starting PostgreSQL: pg_rewind found nothing to do/);
  expect(steps).toEqual([]);
});

test.each([
  ['has rewound', rewound({ state: 'in archive recovery' })],
  ['leaves data on the timeline of the leader', rewound({ minRecoveryEndTimeline: 1 })],
  ['leaves data that a later leader may descend from', rewound({}, 3)],
])('a rewind that %s is followed by a start', (_what, seen) => {
  expect(decide(seen).steps).toMatchObject([{ job: { kind: 'start' } }]);
});
