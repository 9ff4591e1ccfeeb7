/** What a member does that has agreed to a leader going on without the store (contract 5.3, 5.4, 5.9a). */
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

/** n3 answers, holds more, and its key is not there: neither is that of the last leader. */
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
    given: 'a free leader key and a promise that stands',
    observation: given.contender({ promise }),
    rule: 'campaign.failsafe',
    steps: [],
    because: 'that leader may still take writes (S1)',
  },
  {
    given: 'a promise whose time is over',
    observation: given.contender({ promise: { ...promise, until: given.NOW } }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'nobody relies on it any more',
  },
  {
    given: 'a leader that was promised something and has released the lease since',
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
    because: 'he takes losses upon himself, not two primaries',
  },
  {
    given: 'the same, after he has turned failsafe mode off: the leader is lost for good',
    observation: given.contender({
      cluster: given.known(given.leaderless({ failsafe, failover: failoverTo('n2') })),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'only he can know that nobody goes on without the store',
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
    because: 'it cannot win: to wait for it would be for ever',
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
    because: 'it cannot win: to wait for it would be for ever (simulator, test-1117)',
  },
  {
    given: 'a member of that list which is ahead, and has had no key in the store for a ttl',
    observation: cutOff(30_001),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'it cannot reach the store, and waiting for it would be waiting for ever',
  },
  {
    given: 'the same for less than that',
    observation: cutOff(20_000),
    rule: 'campaign.stand-still',
    steps: [{ do: 'follow', upstream: null }],
    because: 'after an outage of the store members come back one after the other',
  },
  {
    given: 'such a list of a time when failsafe mode was on',
    observation: given.contender({ cluster: given.known(given.leaderless({ failsafe })) }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'nobody goes by it',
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

  it('says to whoever may not lead for it what an operator can do', () => {
    const cluster = given.known(given.leaderless({ failsafe, failover: failoverTo('n2') }));
    const { why } = decide(given.contender({ settings: failsafeMode, cluster }));
    expect(why).toContain('if PostgreSQL is permanently stopped there, set failsafe_mode to false');
  });

  it('moves the slots of a standby along while the store is away', () => {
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
