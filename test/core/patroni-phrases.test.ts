/** Patroni's phrases are logged where they are true, and nowhere else. */
import { expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import type { Observation } from '../../src/core/model/model.ts';
import { loggedOutcome, loggedReason } from '../../src/core/patroni-phrases.ts';
import * as given from './observations.ts';

const tags = { ...given.plainTags, failoverPriority: 2 };
const afterSwitchover = (floorLsn: number, timeline = 1): Observation =>
  given.replica({
    postgres: given.running(given.standbySql('n1', { timeline })),
    cluster: given.known(
      given.cluster({
        members: [given.member('n1', { tags }), given.member('n2')],
        floor: { leader: 'n3', candidate: 'n1', floorLsn, timeline: 1, modRevision: 4 },
      }),
    ),
  });
const PRIORITY =
  'has equally tolerable WAL position and priority 2, while this node has priority 1';

it.each([
  [
    'I will be following a different leader because I am not allowed to promote',
    given.contender({
      settings: given.settings({ tags: { ...given.plainTags, nofailover: true } }),
    }),
  ],
  [
    'Wal position of n3 is ahead of my wal position',
    given.contender({ peers: [given.peer('n3', 6000)] }),
  ],
  [`n3 ${PRIORITY}`, given.contender({ peers: [given.peer('n3', 5000, { tags })] })],
  [`n1 ${PRIORITY}`, afterSwitchover(5000)],
  ["trying to bootstrap from leader 'n1'", given.replica({ postgres: given.emptyDirectory() })],
  [
    'starting as a secondary',
    given.replica({ postgres: given.stopped('shut down in recovery', { standbySignal: true }) }),
  ],
  [
    'demoting self because DCS is not accessible and I was a leader',
    given.leader({
      cluster: given.unknown('timeout'),
      lease: given.leaderLease({ deadline: given.NOW }),
    }),
  ],
])('logs "%s"', (phrase, seen) => {
  const decision = decide(seen);
  expect(loggedReason(decision, seen)).toBe(`${decision.why} (${phrase})`);
});

it.each([
  ['the winner of the race', given.contender()],
  ['a standby that lacked the shutdown checkpoint', afterSwitchover(6000)],
  ['a standby on the next timeline', afterSwitchover(5000, 2)],
])('adds nothing for %s', (_who, seen) => {
  const decision = decide(seen);
  expect(loggedReason(decision, seen)).toBe(decision.why);
});

it('reports a promotion only when it has succeeded', () => {
  expect(loggedOutcome(given.ended('promote', true))).toContain('promoted self to leader');
  expect(loggedOutcome(given.ended('promote', false, '', 'timed out'))).toBe('timed out');
});
