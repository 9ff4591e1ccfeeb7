/** The race after a leader released the key: its marker binds every member (rules F4, S6). */
import { describe } from 'vitest';
import type { Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, promotesTo(2)];
const toOther = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 50 };

/** n2 lacks the shutdown checkpoint of n1, which named n3. Neither answers, and both published less than they have. */
const below = (
  leaderlessMs: number,
  members = ['n1', 'n2', 'n3'],
  candidate: string | null = 'n3',
  standbys: readonly string[] = [],
): Observation =>
  given.contender({
    cluster: given.known(
      given.leaderless({
        handover: { ...toOther, floorLsn: 6000, candidate },
        members: members.map((name) => given.member(name)),
        sync: standbys.length === 0 ? null : { leader: 'n1', standbys, quorum: 0, modRevision: 9 },
      }),
    ),
    peers: [given.silent('n1'), given.silent('n3')],
    memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - leaderlessMs }),
  });

/** n1 switched over to a Patroni, which left the marker in place, led on timeline 2 and is gone, as is n3. */
const longAgo = (synchronousMode: 'on' | 'off'): Observation =>
  given.contender({
    cluster: given.known(
      given.leaderless({
        handover: { ...toOther, candidate: null },
        history: [{ timeline: 1, switchLsn: 5000, reason: '' }],
        status: { optime: 90_000_000, slots: {}, retainSlots: [] },
        members: [given.member('n2')],
        sync: { leader: 'n4', standbys: ['n3'], quorum: 0, modRevision: 9 },
      }),
    ),
    peers: [],
    settings: given.settings({ synchronousMode }),
    // This daemon was started when nobody led.
    memory: given.memory({ lastLeader: null, lastRole: 'replica', leaderlessSince: 0 }),
  });

const cases: readonly Case[] = [
  {
    given:
      'the shutdown LSN of a switchover after which another member has led, and /sync names others',
    observation: longAgo('on'),
    rule: 'campaign.race',
    steps: [],
    because: 'what the next leader acknowledged is not here (S5)',
  },
  {
    given: 'the same in asynchronous mode',
    observation: longAgo('off'),
    rule: 'campaign.race',
    steps: [],
    because: 'it is behind by more than maximum_lag_on_failover',
  },
  {
    given: 'the shutdown LSN of a switchover whose candidate has not taken the key for a second',
    observation: below(1100),
    rule: 'campaign.race',
    steps: [],
    because: 'it was seen to hold the shutdown checkpoint, and so does the former leader (F4)',
  },
  {
    given: 'the same with the candidate gone for good',
    observation: below(10_000, ['n1', 'n2']),
    rule: 'campaign.race',
    steps: [],
    because: 'the former leader is back in a moment, and leads again',
  },
  {
    given: 'the same with neither of them left',
    observation: below(10_000, ['n2']),
    rule: 'campaign.race',
    steps: race,
    because: 'nobody living has more',
  },
  {
    given: 'the same after a whole ttl',
    observation: below(30_001),
    rule: 'campaign.race',
    steps: race,
    because: 'neither has taken the key, and the cluster needs a primary',
  },
  {
    given: 'the same while the candidate lives, and cannot use the watchdog that it needs',
    observation: {
      ...below(30_001),
      peers: [given.silent('n1'), given.peer('n3', 6000, { watchdogFailed: true })],
    },
    rule: 'campaign.race',
    steps: race,
    because: 'it holds the shutdown checkpoint, and would hold it forever without leading',
  },
  {
    given: 'the same for a member that /sync names',
    observation: {
      ...below(10_000, ['n1', 'n2', 'n3'], 'n3', ['n2', 'n3']),
      settings: given.settings({ synchronousMode: 'on' }),
    },
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)],
    because: 'everything that was acknowledged is here',
  },
  {
    given:
      'a shutdown LSN that no member has, and an old primary that wrote more on the timeline before',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          handover: { ...toOther, floorLsn: 6000, timeline: 2 },
          timelines: { claims: [[2, 'n1']], modRevision: 5 },
          members: [given.member('n2', { timeline: 2 }), given.member('n4', { position: 7000 })],
        }),
      ),
      postgres: given.running(given.standbySql('n1', { timeline: 2 })),
      peers: [given.peer('n4', 7000)],
      memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - 600_000 }),
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
    because: 'it has diverged and waits for this member, so neither would lead (S6)',
  },
  {
    given: 'a member that an operator named, which cannot use the watchdog that it needs',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          failover: { leader: null, candidate: 'n3', scheduledAt: null, modRevision: 9 },
        }),
      ),
      peers: [given.peer('n3', 5000, { watchdogFailed: true })],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it never takes the key, and the request would stand forever',
  },
  {
    given: 'the shutdown LSN of a leader that could not start and named no candidate',
    observation: below(10_000, ['n1', 'n2', 'n3'], null),
    rule: 'campaign.race',
    steps: race,
    because: 'the leader has given up the WAL that only it has',
  },
  {
    given: 'a peer that is ahead, released the key and cannot lead',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          handover: {
            leader: 'n3',
            floorLsn: null,
            timeline: null,
            candidate: null,
            modRevision: 50,
          },
        }),
      ),
      memory: given.memory({
        lastRole: 'replica',
        leaderlessSince: given.NOW - 100,
        lastLeader: { name: 'n3', leaseId: 'lease-n3', tenure: true, modRevision: 5 },
      }),
      peers: [given.peer('n3', 5001)],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'waiting for it would be waiting forever',
  },
  {
    given: 'a switchover to this member, which is on an older timeline',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          handover: { leader: 'n1', floorLsn: 4000, timeline: 2, candidate: 'n2', modRevision: 50 },
          timelines: {
            claims: [
              [1, 'n1'],
              [2, 'n1'],
            ],
            modRevision: 9,
          },
        }),
      ),
      peers: [given.peer('n3', 4000, { timeline: 2 })],
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'it has diverged from the leader (S6)',
  },
  {
    given: 'the shutdown LSN of a switchover that only a silent member has',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          members: [given.member('n2'), given.member('n3', { position: 6000 })],
          handover: { leader: 'n1', floorLsn: 6000, timeline: 1, candidate: null, modRevision: 50 },
        }),
      ),
      peers: [given.silent('n3')],
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'a planned switchover loses nothing (F4)',
  },
  {
    given: 'a switchover to this member',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          handover: { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n2', modRevision: 50 },
        }),
      ),
      peers: [],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it holds the shutdown LSN and was named',
  },
  {
    given: 'a switchover to another member that was tagged nofailover meanwhile',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          handover: toOther,
          members: [
            given.member('n2'),
            given.member('n3', { tags: { ...given.plainTags, nofailover: true } }),
          ],
        }),
      ),
      peers: [given.peer('n3', 5000, { tags: { ...given.plainTags, nofailover: true } })],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it never takes the key',
  },
  {
    given: 'a switchover to another member that answers',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          handover: { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 50 },
        }),
      ),
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'the named one goes first',
  },
  {
    given: 'a switchover to another member a moment ago, which was not asked',
    observation: given.contender({
      cluster: given.known(given.leaderless({ handover: toOther })),
      peers: [],
      memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - 999 }),
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'it has the first second for itself',
  },
  {
    given: 'a switchover to another member a second ago that does not answer',
    observation: given.contender({
      cluster: given.known(given.leaderless({ handover: toOther })),
      peers: [given.silent('n3')],
      memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - 1000 }),
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it has had its time',
  },
  {
    given: 'a switchover to another member whose key is gone',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({ handover: toOther, members: [given.member('n1'), given.member('n2')] }),
      ),
      peers: [],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it is gone',
  },
  {
    given: 'a leader that gave up without a shutdown LSN, and a candidate that is far behind',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          status: { optime: 5000 + 1_048_577, slots: {}, retainSlots: [] },
          handover: {
            leader: 'n1',
            floorLsn: null,
            timeline: null,
            candidate: null,
            modRevision: 50,
          },
        }),
      ),
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'the lag limit holds for a crash, with or without a marker',
  },
  {
    given: 'a leader that gave up, whose record still shows a position ahead',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({
          members: [given.member('n1', { position: 5100 }), given.member('n2'), given.member('n3')],
          handover: {
            leader: 'n1',
            floorLsn: null,
            timeline: null,
            candidate: null,
            modRevision: 50,
          },
        }),
      ),
      peers: [given.silent('n1'), given.peer('n3', 5000)],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it said itself that it cannot lead',
  },
];

describe('the race after a switchover', () => {
  itDecides(cases);
});
