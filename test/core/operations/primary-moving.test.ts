import { expect, it } from 'vitest';
import { isPrimaryMoving } from '../../../src/core/operations/switchover.ts';
import * as given from '../observations.ts';

const failover = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 };
const members = [given.member('n1', { state: 'stopping' })];

it.each([
  ['during the preparation', false, given.cluster({ failover })],
  ['during the shutdown', true, given.cluster({ failover, members })],
  ['while the key is free', true, given.leaderless({ failover })],
  ['after a crash', false, given.leaderless()],
  [
    'before the scheduled time',
    false,
    given.leaderless({ failover: { ...failover, scheduledAt: '2030-01-01' } }),
  ],
])('a switchover moves the primary %s: %s', (_when, moving, cluster) => {
  expect(isPrimaryMoving(cluster)).toBe(moving);
});
