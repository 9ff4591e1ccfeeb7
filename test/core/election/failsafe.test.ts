/** What a member does after it has agreed that the leader keeps running without etcd. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Observation, SqlFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const promise = { leader: 'n1', until: given.NOW + 5000, slots: { n3: 4500 } };
const marker = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: null, modRevision: 50 };
const failsafe = { n1: 'http://n1/patroni', n3: 'http://n3/patroni' };
const failoverTo = (candidate: string) => ({
  leader: null,
  candidate,
  scheduledAt: null,
  modRevision: 60,
});
const failsafeMode = given.settings({ failsafeMode: true });

/** n3 answers and has more WAL. Neither n3 nor the last leader has a member key. */
const cutOff = (forMs: number): Observation =>
  given.contender({
    settings: failsafeMode,
    cluster: given.known(
      given.leaderless({
        failsafe: { ...failsafe, n2: 'http://n2/patroni' },
        members: [given.member('n2')],
      }),
    ),
    peers: [given.silent('n1'), given.peer('n3', 5001)],
    memory: given.memory({
      lastRole: 'replica',
      leaderlessSince: given.NOW - forMs,
      memberSince: given.NOW - forMs,
    }),
  });

const cases: readonly Case[] = [
  {
    given: 'a free leader key and a valid failsafe promise',
    observation: given.contender({ promise }),
    rule: 'campaign.failsafe',
    steps: [],
    because: 'that leader may still take writes (S1)',
  },
  {
    given: 'an expired failsafe promise',
    observation: given.contender({ promise: { ...promise, until: given.NOW } }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'nobody relies on it any more',
  },
  {
    given: 'a leader that got a failsafe promise and has released the key since',
    observation: given.contender({
      promise,
      cluster: given.known(given.leaderless({ handover: marker })),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it has stopped by itself',
  },
  {
    given: 'a marker that another leader has left',
    observation: given.contender({
      promise,
      cluster: given.known(given.leaderless({ handover: { ...marker, leader: 'n9' } })),
    }),
    rule: 'campaign.failsafe',
    steps: [],
    because: 'it says nothing about the one that goes on',
  },
  {
    given: 'failsafe mode and a list that does not name this member',
    observation: given.contender({
      settings: failsafeMode,
      cluster: given.known(given.leaderless({ failsafe })),
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'the leader would not have asked it',
  },
  {
    given: 'the same, and an operator who asks for a failover to this member',
    observation: given.contender({
      settings: failsafeMode,
      cluster: given.known(given.leaderless({ failsafe, failover: failoverTo('n2') })),
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'an operator may accept data loss, but not two primaries',
  },
  {
    given: 'the same, after the operator has turned failsafe mode off because the leader is lost',
    observation: given.contender({
      cluster: given.known(given.leaderless({ failsafe, failover: failoverTo('n2') })),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'only the operator can know that no primary runs without etcd',
  },
  {
    given: 'the same, after the leader has released the lease',
    observation: given.contender({
      settings: failsafeMode,
      cluster: given.known(
        given.leaderless({ failsafe, failover: failoverTo('n2'), handover: marker }),
      ),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it has stopped by itself',
  },
  {
    given: 'an operator who asks for a failover to a member that the list does not name',
    observation: given.contender({
      settings: failsafeMode,
      cluster: given.known(
        given.leaderless({
          failsafe: { n1: 'http://n1/patroni', n2: 'http://n2/patroni' },
          failover: failoverTo('n3'),
        }),
      ),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it cannot win: to wait for it would be forever',
  },
  {
    given: 'a member that is ahead and that the list does not name',
    observation: given.contender({
      settings: failsafeMode,
      cluster: given.known(
        given.leaderless({ failsafe: { n1: 'http://n1/patroni', n2: 'http://n2/patroni' } }),
      ),
      peers: [given.peer('n3', 6000)],
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it cannot win: to wait for it would be forever',
  },
  {
    given: 'a member of that list which is ahead, and has had no key in etcd for a ttl',
    observation: cutOff(30_001),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it cannot reach etcd, and waiting for it would be waiting forever',
  },
  {
    given: 'the same for less than that',
    observation: cutOff(20_000),
    rule: 'campaign.stand-still',
    steps: [{ do: 'follow', upstream: null }],
    because: 'after an outage of etcd members come back one after the other',
  },
  {
    given: 'such a list, left over from when failsafe mode was on',
    observation: given.contender({ cluster: given.known(given.leaderless({ failsafe })) }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'the list is no longer used',
  },
  {
    given: 'failsafe mode and a list that names this member',
    observation: given.contender({
      settings: failsafeMode,
      cluster: given.known(
        given.leaderless({ failsafe: { ...failsafe, n2: 'http://n2/patroni' } }),
      ),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it would have been asked',
  },
];

describe('failsafe mode', () => {
  itDecides(cases);

  it('tells an excluded member what an operator can do', () => {
    const cluster = given.known(given.leaderless({ failsafe, failover: failoverTo('n2') }));
    const { why } = decide(given.contender({ settings: failsafeMode, cluster }));
    expect(why).toContain('if PostgreSQL is permanently stopped there, set failsafe_mode to false');
  });

  it('advances the slots of a standby while etcd is unreachable', () => {
    const slot = (name: string): SqlFacts['slots'][number] => ({
      name,
      type: 'physical',
      active: false,
      restartLsn: 4000,
    });
    const slots = [slot('n3'), slot('users_own')];
    const cluster = given.unknown('timeout');
    const postgres = given.running({ ...given.standbySql(), slots });
    expect(decide(given.replica({ cluster, postgres, promise })).steps).toEqual([
      { do: 'slots', create: [], drop: [], advance: { n3: 4500 } },
    ]);
    expect(decide(given.replica({ cluster, postgres })).steps).toEqual([]);
    const primary = given.running({ ...given.primarySql(), slots });
    expect(decide(given.replica({ cluster, postgres: primary, promise })).steps).not.toContainEqual(
      expect.objectContaining({ do: 'slots' }),
    );
  });
});
