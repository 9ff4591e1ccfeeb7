import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, Member, Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, startsStandbyOf, stops } from '../decisions.ts';
import * as given from '../observations.ts';

/** n3 has no data, and etcd has only member keys. */
const onWipedStore = (
  members: readonly Member[],
  lastLeader: Memory['lastLeader'] = null,
): Observation =>
  given.replica({
    name: 'n3',
    postgres: given.emptyDirectory(),
    lease: given.ownLease('n3'),
    cluster: given.known(
      given.leaderless({ initialize: { kind: 'absent' }, history: null, timelines: null, members }),
    ),
    memory: given.memory({ lastLeader, leaderlessSince: given.NOW - 600_000 }),
  });
const GIVEN_AWAY = {
  leader: 'n1',
  floorLsn: null,
  timeline: null,
  candidate: 'n2',
  modRevision: 9,
};
const EMPTY: Partial<Member> = {
  role: 'uninitialized',
  state: 'stopped',
  timeline: null,
  position: null,
};

/** n1 runs as a primary on timeline 1, though n2 was elected for the next one. */
const replaced = (history: ClusterView['history']): Observation =>
  given.leader({
    cluster: given.known(
      given.leaderless({
        history,
        timelines: {
          claims: [
            [1, 'n1'],
            [2, 'n2'],
          ],
          modRevision: 7,
        },
      }),
    ),
    lease: given.ownLease('n1', { deadline: given.NOW + 5000 }),
  });

const cases: readonly Case[] = [
  {
    given: 'a primary that was left behind, with the key free in pause',
    observation: given.leader({
      settings: given.settings({ paused: true }),
      cluster: given.known(
        given.leaderless({ members: [given.member('n1'), given.member('n2', { timeline: 2 })] }),
      ),
      lease: given.ownLease('n1'),
    }),
    rule: 'paused.keep',
    steps: [],
    because: 'after the pause the newer primary would be cloned from it',
  },
  {
    given: 'a leader key deleted by hand',
    observation: given.contender({ vanishedLeaseMs: given.known(4000) }),
    rule: 'campaign.vanished-lease',
    steps: [],
    because: 'its holder may write until its lease is over (S1)',
  },
  {
    given: 'the same where PostgreSQL is stopped here',
    observation: given.contender({
      postgres: given.stopped('shut down in recovery'),
      vanishedLeaseMs: given.known(4000),
    }),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'it may be the one that has everything, and must say so before anybody is elected',
  },
  {
    given: 'the same after one ttl, which was lowered meanwhile',
    observation: given.contender({
      settings: given.settings({ ttlMs: 5000 }),
      memory: given.memory({ lastLeader: given.LAST_LEADER, leaderlessSince: given.NOW - 6000 }),
      vanishedLeaseMs: given.known(2000),
      vanishedTtlMs: 15_000,
    }),
    rule: 'campaign.vanished-lease',
    steps: [],
    because: 'its holder counts on what its lease was granted',
  },
  {
    given: 'a vanished lease that cannot be read',
    observation: given.contender({ vanishedLeaseMs: given.unknown('timeout') }),
    rule: 'campaign.vanished-lease',
    steps: [],
    because: 'unknown is not gone (S4)',
  },
  {
    given: 'D20: an etcd that was wiped, seen by a replica',
    observation: given.contender({
      cluster: given.known(
        given.leaderless({ initialize: { kind: 'absent' }, history: null, timelines: null }),
      ),
    }),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'the primary restores it, a replica must not become the cluster',
  },
  {
    given: 'D20: an etcd that was wiped, seen by the primary',
    observation: given.leader({
      cluster: given.known(
        given.leaderless({
          initialize: { kind: 'absent' },
          history: null,
          timelines: null,
          members: [],
        }),
      ),
      lease: given.ownLease('n1', { deadline: given.NOW + 5000 }),
    }),
    rule: 'campaign.keep',
    steps: [{ do: 'campaign', claim: null }],
    because: 'it has the data of the cluster',
  },
  {
    given: 'D20: an etcd that was wiped, seen by a member without data',
    observation: onWipedStore([given.member('n2'), given.member('n3', EMPTY)]),
    rule: 'join.wait-for-leader',
    steps: [],
    because: 'a new, empty cluster would shut out those that have the data',
  },
  {
    given: 'D20: the same beside a member whose PostgreSQL is down',
    observation: onWipedStore([
      given.member('n2', { ...EMPTY, role: 'demoted' }),
      given.member('n3', EMPTY),
    ]),
    rule: 'join.wait-for-leader',
    steps: [],
    because: 'its data directory is the cluster',
  },
  {
    given: 'D20: the same before another member has returned, by a daemon that has seen a leader',
    observation: onWipedStore([given.member('n3', EMPTY)], given.LAST_LEADER),
    rule: 'join.wait-for-leader',
    steps: [],
    because: 'there is a cluster, wherever it is',
  },
  {
    given: 'a new etcd, and a member that failed to bootstrap the cluster',
    observation: onWipedStore([given.member('n2', EMPTY), given.member('n3', EMPTY)], {
      ...given.LAST_LEADER,
      modRevision: 0,
    }),
    rule: 'join.bootstrap',
    steps: ['raceInitialize', { do: 'startJob', job: { kind: 'bootstrap' } }],
    because: 'nobody has any data',
  },
  {
    given: 'a running primary with nofailover whose key was deleted by hand',
    observation: given.leader({
      cluster: given.known(given.cluster({ leader: null })),
      settings: given.settings({ tags: { ...given.plainTags, nofailover: true } }),
      lease: given.ownLease('n1', { deadline: given.NOW + 20_000 }),
    }),
    rule: 'campaign.keep',
    steps: [{ do: 'campaign', claim: null }],
    because: 'the tag is about becoming primary, and the others may have it too',
  },
  {
    given: 'D13: an old primary that comes back stopped, while no member leads',
    observation: given.replica({
      name: 'n1',
      cluster: given.known(given.leaderless()),
      postgres: given.stopped('in production'),
      lease: given.ownLease('n1'),
    }),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'without the lease it is started as a standby only',
  },
  {
    given: 'an old primary that comes back before the elected one has recorded its promotion',
    observation: replaced([]),
    rule: 'campaign.stale-primary',
    steps: [stops('immediate')],
    because: 'n2 may have taken writes on the timeline that it was elected for',
  },
  {
    given: 'D13: an old primary that was started by the boot, behind the cluster',
    observation: replaced([{ timeline: 1, switchLsn: 4000, reason: 'x' }]),
    rule: 'campaign.stale-primary',
    steps: [stops('immediate')],
    because: 'others have gone on without it',
  },
  ...[
    {
      leaderlessSince: given.NOW - 2999,
      steps: [],
      because: 'it is compared with the next leader first',
    },
    {
      leaderlessSince: given.NOW - 3000,
      steps: [startsStandbyOf(null)],
      because: 'no other member took the key',
    },
  ].map(({ leaderlessSince, ...then }) => ({
    given: `a primary that crashed and released the key, ${given.NOW - leaderlessSince} ms later`,
    observation: given.replica({
      name: 'n1',
      cluster: given.known(given.leaderless({ handover: GIVEN_AWAY })),
      postgres: given.stopped('in production'),
      lease: given.ownLease('n1'),
      memory: given.memory({ lastRole: 'primary', leaderlessSince }),
    }),
    rule: 'campaign.start-standby',
    ...then,
  })),
  {
    given: 'an interrupted clone',
    observation: given.contender({
      postgres: given.stopped('in archive recovery', { interrupted: 'clone' }),
    }),
    rule: 'campaign.start-standby',
    steps: [],
    because: 'half a copy must not be started (S7)',
  },
  {
    given: 'pause',
    observation: given.contender({ settings: given.settings({ paused: true }) }),
    rule: 'paused.wait',
    steps: [],
    because: 'an operator is doing maintenance',
  },
];

describe('nobody leads', () => {
  itDecides(cases);

  it('D13: starts an old primary as a standby without an upstream', () => {
    const observation = given.replica({
      name: 'n1',
      cluster: given.known(given.leaderless()),
      postgres: given.stopped('in production'),
      lease: given.ownLease('n1'),
    });
    expect(decide(observation).steps).toEqual([
      { do: 'startJob', job: { kind: 'start', as: 'standby', upstream: null } },
    ]);
  });

  it('S6: reserves a timeline above every timeline reservation, record and published timeline', () => {
    const observation = given.contender({
      cluster: given.known(
        given.leaderless({
          timelines: { claims: [[4, 'n3']], modRevision: 9 },
          members: [
            given.member('n2'),
            given.member('n3', { timeline: 6, state: 'stopped', position: 10 }),
          ],
        }),
      ),
    });
    expect(decide(observation).steps[0]).toEqual({ do: 'campaign', claim: 7 });
  });

  it('S6: one absurd published timeline does not use up all numbers', () => {
    const observation = given.contender({
      cluster: given.known(
        given.leaderless({
          members: [given.member('n2'), given.member('n3', { timeline: 4294967295 })],
        }),
      ),
    });
    expect(decide(observation).steps[0]).toEqual({ do: 'campaign', claim: 2 });
  });
});
