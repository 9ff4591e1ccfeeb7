/** A member whose daemon finds an etcd with no record of its cluster (rule S4). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { ClusterView, Observation, PostgresFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo, startsStandbyOf } from '../decisions.ts';
import * as given from '../observations.ts';

const RUNNING = given.running(given.standbySql());
const STOPPED = given.stopped('shut down in recovery', { standbySignal: true });

/** n2 on an etcd that has never had a leader, ten minutes after its daemon started. */
const onStrangeStore = (
  postgres: PostgresFacts,
  change: Partial<Observation> = {},
  view: Partial<ClusterView> = {},
): Observation =>
  given.replica({
    postgres,
    cluster: given.known(
      given.leaderless({
        initialize: { kind: 'absent' },
        history: null,
        timelines: null,
        status: { optime: null, slots: {}, retainSlots: [] },
        members: [given.member('n2')],
        ...view,
      }),
    ),
    memory: given.memory({ lastLeader: null, leaderlessSince: given.NOW - 600_000 }),
    ...change,
  });

const { checkpointLsn } = given.control();
const REPLACED = { lastLeader: null, succeeded: { name: 'n1', checkpointLsn } };

const RESTART = {
  do: 'restart',
  id: 1,
  filter: { role: null, olderThan: null, pendingOnly: false },
  timeoutMs: null,
} as const;
const asked = { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 7 };

/** etcd was emptied while nothing ran: n2, which once led, has waited for a primary and restored /initialize. */
const allStarted = (
  peers: Observation['peers'],
  leaderlessMs = 29_000,
  view: Partial<ClusterView> = {},
): Observation =>
  onStrangeStore(
    given.running(given.standbySql('n1', { follows: false, walReceiver: null })),
    {
      peers,
      job: given.ended('start', true, given.asStandby()),
      memory: given.memory({ lastLeader: null, leaderlessSince: given.NOW - leaderlessMs }),
    },
    {
      initialize: given.leaderless().initialize,
      members: [given.member('n2'), given.member('n3', { state: 'stopped', position: null })],
      ...view,
    },
  );

const cases: readonly Case[] = [
  {
    given: 'a running standby',
    observation: onStrangeStore(RUNNING),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'its primary accepts writes on a node that has no daemon yet',
  },
  {
    given: 'a standby that was stopped',
    observation: onStrangeStore(STOPPED),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'started without an upstream it would be promoted beside its primary',
  },
  {
    given: 'a second standby there',
    observation: onStrangeStore(RUNNING, {}, { members: [given.member('n2'), given.member('n3')] }),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'a second standby does not prove that the primary is gone',
  },
  {
    given: 'an operator who asks for a failover to it',
    observation: onStrangeStore(RUNNING, {}, { failover: asked }),
    rule: 'campaign.restore-initialize',
    steps: ['restoreInitialize'],
    because: 'the operator knows that the primary is lost',
  },
  {
    given: 'a stopped standby whose standby.signal was taken away',
    observation: onStrangeStore(given.stopped('shut down in recovery', { standbySignal: false })),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'an operator has marked it as no longer a standby',
  },
  {
    given: 'a primary that was stopped',
    observation: onStrangeStore(given.stopped('shut down')),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'it has the data of the cluster, so it joins the leader race',
  },
  {
    given: 'the same, whose place n1 took before its daemon ended',
    observation: onStrangeStore(given.stopped('shut down', { standbySignal: true }), {
      memory: given.memory({ ...REPLACED, leaderlessSince: given.NOW - 600_000 }),
    }),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'S1: n1 may be serving, and only this etcd or namespace has no record of that',
  },
  {
    given: 'the same with data that have been in use since',
    observation: onStrangeStore(
      given.stopped('in production', {
        standbySignal: true,
        control: given.known(given.control({ state: 'in production', checkpointLsn: 4800 })),
      }),
      { memory: given.memory({ ...REPLACED, leaderlessSince: given.NOW - 600_000 }) },
    ),
    rule: 'campaign.start-standby',
    steps: [startsStandbyOf(null)],
    because: 'it has been the primary again since',
  },
  {
    given: 'the same, started to take part in the race',
    observation: onStrangeStore(
      given.running(given.standbySql('n1', { follows: false, walReceiver: null })),
      { job: given.ended('start', true, given.asStandby()) },
    ),
    rule: 'campaign.restore-initialize',
    steps: ['restoreInitialize'],
    because: 'it has no upstream',
  },
  {
    given: 'a running standby that follows an archive alone',
    observation: onStrangeStore(
      given.running(given.standbySql('n1', { follows: false, walReceiver: null })),
    ),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'it was found running, and its primary writes that archive',
  },
  {
    given: 'its primary, whose daemon has just begun and cannot be asked yet',
    observation: onStrangeStore(
      RUNNING,
      {
        peers: [given.silent('n1')],
        memory: given.memory({
          lastLeader: { ...given.LAST_LEADER, modRevision: 0 },
          leaderlessSince: given.NOW - 600_000,
        }),
      },
      { members: [given.member('n1', { role: 'primary', position: 5000 }), given.member('n2')] },
    ),
    rule: 'campaign.wiped-store',
    steps: [],
    because: 'that primary takes the key in a moment',
  },
  {
    given: 'an operator who restarts such a standby',
    observation: onStrangeStore(RUNNING, { request: RESTART }),
    rule: 'request.restart',
    steps: ['answer'],
    because: 'it would start as a standby without an upstream',
  },
  {
    given: 'a standby whose daemon has seen a leader, on an emptied etcd',
    observation: onStrangeStore(RUNNING, {
      memory: given.memory({ leaderlessSince: given.NOW - 600_000 }),
    }),
    rule: 'campaign.restore-initialize',
    steps: ['restoreInitialize'],
    because: 'the lease of that leader has expired, and a restarted standby waits for /initialize',
  },
  {
    given: 'the same, once /initialize is restored',
    observation: onStrangeStore(
      RUNNING,
      { memory: given.memory({ leaderlessSince: given.NOW - 600_000 }) },
      { initialize: given.leaderless().initialize },
    ),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 12 }, promotesTo(12)],
    because: 'no member is ahead',
  },
  {
    given: 'a former primary after all nodes restarted, while one of them is not up yet',
    observation: allStarted([given.silent('n3')]),
    rule: 'campaign.unheard',
    steps: [],
    because: 'that node may have led since, and etcd has no record of any LSN',
  },
  {
    given: 'the same after members have restored the timeline reservations',
    observation: allStarted([given.silent('n3')], 29_000, {
      timelines: { claims: [[2, 'n3']], modRevision: 7 },
    }),
    rule: 'campaign.unheard',
    steps: [],
    because: 'reservations show which member led, but not its LSN',
  },
  {
    given: 'the same once that one is up, and ahead',
    observation: allStarted([given.peer('n3', 9_000_000, { timeline: 2 })]),
    rule: 'campaign.race',
    steps: [],
    because: 'the last leader has what the others lack',
  },
  {
    given: 'the same when it does not come up',
    observation: allStarted([given.silent('n3')], 30_000),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 12 }, promotesTo(12)],
    because: 'the cluster needs a primary',
  },
  {
    given: 'the same for a member that an operator names',
    observation: allStarted([given.silent('n3')], 29_000, { failover: asked }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 12 }, promotesTo(12)],
    because: 'the operator accepts the data loss',
  },
  {
    given: 'a standby that has never seen a leader there, once /initialize is restored',
    observation: onStrangeStore(RUNNING, {}, { initialize: given.leaderless().initialize }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 12 }, promotesTo(12)],
    because: 'etcd now has a record of the cluster',
  },
];

describe('an etcd with no record of the cluster', () => {
  itDecides(cases);

  it('says what to do', () => {
    const { why } = decide(onStrangeStore(RUNNING));
    expect(why).toMatch(/start Tenure on the primary first/i);
  });
});

describe('a daemon that starts with a running primary and an emptied etcd', () => {
  const begun = (agoMs: number, provingMs: number, formerLeaseIds = ['7'], timeline = 1) => {
    const startedAt = given.NOW - agoMs;
    const members = [given.member('n2', { timeline })];
    return given.leader({
      cluster: onStrangeStore(RUNNING, {}, { members }).cluster,
      lease: given.ownLease('n1', { deadline: startedAt + provingMs }),
      memory: given.memory({ lastLeader: null, startedAt, formerLeaseIds }),
    });
  };

  it.each([
    ['waits for the keys of the others', begun(2999, 20_000), 'campaign.wait-for-members'],
    [
      'stops if another member is on a later timeline',
      begun(100, 10_000, ['7'], 9),
      'campaign.stale-primary',
    ],
    ['leads if no member is on a later timeline', begun(3000, 20_000), 'campaign.keep'],
    ['leads well before its fence acts', begun(700, 3000), 'campaign.keep'],
    ['does not wait where its deadline is near', begun(0, 300), 'campaign.keep'],
    [
      'does not wait if etcd has a record of the cluster',
      { ...begun(100, 10_000), cluster: given.known(given.leaderless()) },
      'campaign.keep',
    ],
    [
      'does not wait on a standby',
      { ...begun(100, 10_000), postgres: RUNNING },
      'campaign.wiped-store',
    ],
    ['adopts a server at once in its first run', begun(100, 10_000, []), 'campaign.keep'],
  ])('%s', (_what, observation, rule) => {
    expect(decide(observation).rule).toBe(rule);
  });

  it.each([
    ['waits from its first read of the emptied etcd', 2999, null, 20_000, []],
    ['takes the key after that', 3000, null, 20_000, ['campaign']],
    ['also waits if it was the leader and its deadline has passed', 0, 'n1', 20_000, []],
    ['does not wait before its deadline', 0, 'n1', 60_001, ['campaign']],
  ])('in a pause it %s', (_what, seenMs, led, provingMs, steps) => {
    const seen = begun(60_000, provingMs);
    const lastLeader =
      led === null ? null : { name: led, leaseId: '7', tenure: true, modRevision: 5 };
    const memory = { ...seen.memory, lastLeader, leaderlessSince: given.NOW - seenMs };
    const decided = decide({ ...seen, memory, settings: given.settings({ paused: true }) });
    expect([decided.rule, ...decided.steps.map((step) => step.do)]).toEqual([
      'paused.keep',
      ...steps,
    ]);
  });
});
