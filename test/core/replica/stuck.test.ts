/** When a standby that does not stream stops serving reads. */
import { expect, it } from 'vitest';
import type { Observation } from '../../../src/core/model/model.ts';
import { rememberStreamAttempts } from '../../../src/core/replica/standby-state.ts';
import * as given from '../observations.ts';

const LSN = 4000;
const since = given.NOW - 60_000;
const refused = { known: false, why: 'password authentication failed' } as const;
const removed = given.known(given.upstream({ hasWal: false }));

function standby(
  upstream: Observation['upstream'],
  { lag = 100, movedAt = since, stuckAt = 0 } = {},
): Observation {
  const stuck = { lsn: stuckAt, walRemoved: true };
  return given.replica({
    upstream,
    cluster: given.known(
      given.cluster({ status: { ...given.cluster().status, optime: LSN + lag } }),
    ),
    postgres: given.running(
      given.standbySql('n1', { walReceiver: null, receiveLsn: LSN, replayLsn: LSN }),
    ),
    memory: given.memory({
      notStreamingSince: since,
      replay: { lsn: LSN, movedAt },
      streamAttempts: { leader: 'n1', since, error: null, ...(stuckAt > 0 && { stuck }) },
    }),
  });
}

it.each([
  ['its WAL is removed', true, standby(removed)],
  ['the archive delivers that WAL', false, standby(removed, { movedAt: given.NOW, stuckAt: 10 })],
  ['it is refused and far behind', true, standby(refused, { lag: 2 ** 25 })],
  ['it is refused and nearly current', false, standby(refused)],
  ['the leader that lacked its WAL does not answer', true, standby(refused, { stuckAt: LSN })],
])('a standby is stuck if %s: %s', (_, stuck, observation) => {
  expect(rememberStreamAttempts(observation)?.stuck !== undefined).toBe(stuck);
});
