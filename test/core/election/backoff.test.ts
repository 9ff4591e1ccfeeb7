/** `primary_race_backoff`. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { rememberReceived } from '../../../src/core/memory/received.ts';
import type { ClusterView } from '../../../src/core/model/cluster.ts';
import type { Observation } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

/** The leader key has been gone for `vacantS` seconds, and WAL last arrived `quietS` seconds ago. */
function vacancy(
  vacantS: number,
  quietS: number | null,
  cluster: Partial<ClusterView> = {},
  backoffS = 100,
): Observation {
  return given.replica({
    cluster: given.known({ ...given.leaderless(), ...cluster }),
    peers: [given.peer('n3', 5000)],
    settings: given.settings({ primaryRaceBackoffMs: backoffS * 1000, loopWaitMs: 10_000 }),
    memory: given.memory({
      leaderlessSince: given.NOW - vacantS * 1000,
      received: quietS === null ? undefined : { lsn: 5000, at: given.NOW - quietS * 1000 },
    }),
  });
}

const failover = { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 9 };
const handover = { leader: 'n1', candidate: null, floorLsn: null, timeline: 1, modRevision: 9 };

it.each([
  ['during the first loop_wait', vacancy(9, 40)],
  ['while WAL arrives', vacancy(99, 9)],
])('the race is delayed %s', (_, seen) => {
  expect(decide(seen)).toMatchObject({ rule: 'campaign.backoff', steps: [] });
});

it.each([
  ['without the setting', vacancy(1, 0, {}, 0)],
  ['after the first loop_wait without WAL', vacancy(10, 40)],
  ['one loop_wait after the last WAL', vacancy(50, 10)],
  ['at the limit, although WAL arrives', vacancy(100, 0)],
  ['at a limit below loop_wait', vacancy(2, 0, {}, 2)],
  ['on a member that never streamed', vacancy(1, null)],
  ['for a manual failover', vacancy(1, 0, { failover })],
  ['after the leader released its key', vacancy(1, 0, { handover })],
])('the race starts %s', (_, seen) => {
  expect(decide(seen).steps[0]).toMatchObject({ do: 'campaign' });
});

it('does not use up the head start of a member with a higher failover_priority', () => {
  const seen = vacancy(100, 0);
  const tags = { ...seen.settings.tags, failoverPriority: 0.5 };
  const decided = decide({ ...seen, settings: { ...seen.settings, tags } });
  expect(decided).toMatchObject({ rule: 'campaign.race', steps: [] });
});

const before = { lsn: 5000, at: 1 };
it.each([
  ['new WAL', given.standbySql('n1', { receiveLsn: 6000 }), { lsn: 6000, at: 2 }],
  ['no new WAL', given.standbySql('n1', { receiveLsn: 5000 }), before],
  ['no WAL receiver', given.standbySql('n1', { receiveLsn: 6000, walReceiver: null }), before],
  ['no answer', null, before],
  ['a promotion', given.primarySql(), undefined],
])('remembers the last arrival of WAL after %s', (_, sql, expected) => {
  expect(rememberReceived(before, 2, sql)).toEqual(expected);
});
