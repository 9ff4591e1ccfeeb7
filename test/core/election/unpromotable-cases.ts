/** Decisions about members that cannot be promoted, and about disks that stall together. */
import type { ClusterView, Member, Observation } from '../../../src/core/model/model.ts';
import type { PromotionObstacle } from '../../../src/core/model/promotion-obstacle.ts';
import { type Case, promotesTo, startsPrimary, startsStandbyOf } from '../decisions.ts';
import * as given from '../observations.ts';

const hindered = (
  name: string,
  promotionObstacle: PromotionObstacle,
  change: Partial<Member> = {},
) =>
  given.member(name, { tenure: { version: '1', incarnation: null, promotionObstacle }, ...change });

const withMembers = (members: readonly Member[], change: Partial<ClusterView> = {}) =>
  given.known(given.cluster({ members, ...change }));

/** n2 was the primary and has crashed. */
const formerPrimary = (leader: Member): Observation =>
  given.replica({
    cluster: withMembers([leader, given.member('n2', { state: 'crashed', timeline: null })]),
    postgres: given.stopped('in production', { standbySignal: true }),
    memory: given.memory({ lastRole: 'primary' }),
  });

function stalled(
  change: Partial<Observation>,
  ms = 31_000,
  stalledWithoutSuccessorAt?: number,
): Observation {
  const since = given.NOW - ms;
  const silence = { answeredBy: null, since, lastAt: given.NOW, looks: 9 };
  const silent = { sql: given.unknown('late'), ready: 'no answer', silent: 'late' } as const;
  return given.leader({
    postgres: given.running(given.primarySql(), { ...silent, diskPendingSince: since }),
    memory: given.memory({ lastRole: 'primary', silence, stalledWithoutSuccessorAt }),
    ...change,
  });
}

const failedHere = given.memory({
  lastRole: 'replica',
  leaderlessSince: given.NOW - 10_000,
  failures: [{ kind: 'promote', at: given.NOW - 1000, why: 'late', final: true }],
});
const race = (other: Member, change: Partial<Observation> = {}): Observation =>
  given.contender({
    cluster: given.known(given.leaderless({ members: [given.member('n2'), other] })),
    ...change,
  });
const wins = ['campaign', promotesTo(2)];

export const unpromotableCases: readonly Case[] = [
  {
    given: 'a crashed primary whose only synchronous standby has a full disk',
    observation: given.leader({
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: withMembers([given.member('n1'), hindered('n2', 'disk-full')], {
        sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 9 },
      }),
      postgres: given.stopped('in production'),
    }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'that standby is no candidate',
  },
  {
    given: 'a leader with an older copy of the data, beside such a standby',
    observation: given.leader({
      cluster: withMembers([given.member('n1'), hindered('n2', 'disk-full', { position: 90_000 })]),
      postgres: given.running(given.standbySql()),
      peers: [given.peer('n2', 90_000)],
      memory: given.memory({ wal: { wholeAt: null, unverifiedSince: given.NOW } }),
    }),
    rule: 'lead.older-data',
    steps: ['resign'],
    because: "a promotion would discard the standby's commits",
  },
  {
    given: 'a free leader key and a full disk',
    observation: given.contender({
      postgres: given.running(given.standbySql(), { noRoomToPromote: true }),
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'a promotion would crash the standby',
  },
  {
    given: 'a peer that is ahead and whose disk hangs',
    observation: race(hindered('n3', 'disk-hangs'), { peers: [given.peer('n3', 6000)] }),
    rule: 'campaign.race',
    steps: wins,
    because: 'that peer will not take the key',
  },
  {
    given: 'a failed promotion here and on the only other member',
    observation: race(hindered('n3', 'promotion-failed'), { memory: failedHere }),
    rule: 'campaign.race',
    steps: wins,
    because: 'no other member would try',
  },
  {
    given: 'a former primary whose successor fails',
    observation: formerPrimary(hindered('n1', 'promotion-failed')),
    rule: 'follow.become-candidate',
    steps: [startsStandbyOf(null)],
    because: 'the leader releases the key only for a running member',
  },
  {
    given: 'a former primary whose successor is still replaying',
    observation: formerPrimary(given.member('n1')),
    rule: 'follow.rejoin',
    steps: [],
    because: 'its WAL is compared before it starts',
  },
  {
    given: 'a former primary on an older timeline than the failing leader',
    observation: formerPrimary(hindered('n1', 'promotion-failed', { timeline: 2 })),
    rule: 'follow.rejoin',
    steps: [],
    because: 'commits may have been made elsewhere',
  },
  {
    given: 'a stalled primary, one stalled standby, and one that does not answer',
    observation: stalled({ peers: [given.peer('n2', 5000, { diskStalled: true })] }),
    rule: 'lead.disk-stalled',
    steps: [],
    because: 'no member is known to be able to replace it',
  },
  {
    given: 'a standby whose disk resumed a moment before that of the primary',
    observation: stalled({ peers: [given.peer('n2', 5000)] }, 31_000, given.NOW - 1000),
    rule: 'lead.wait-for-server',
    steps: [],
    because: 'the stall is probably over',
  },
  {
    given: 'standbys that have not answered for another ttl, and publish no obstacle',
    observation: stalled({}, 61_000),
    rule: 'lead.hung',
    steps: ['killEverything', 'resign'],
    because: 'only their REST API is out of reach',
  },
];
