/** n1 leads in quorum mode with the standbys n2 and n3, and n2 cannot reach it. */
import type { ClusterView, Member, Observation } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import type { Vote } from '../../../src/core/model/takeover.ts';
import { type Case, type ExpectedStep, promotesTo, stops } from '../decisions.ts';
import * as given from '../observations.ts';

export const settings = (change: Partial<Settings> = {}): Settings =>
  given.settings({
    synchronousMode: 'quorum',
    takeover: { afterMs: 1000, limit: 2, windowMs: 10_000 },
    ...change,
  });

export const members = (changes: Readonly<Record<string, Partial<Member>>> = {}): Member[] =>
  given.cluster().members.map((one) => ({
    ...one,
    tenure: { version: '1', incarnation: null, takeover: true },
    ...changes[one.name],
  }));

export const sync = { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1, modRevision: 7 };
export const nofailover = { ...given.plainTags, nofailover: true };

export const cluster = (change: Partial<ClusterView> = {}): ClusterView =>
  given.cluster({ members: members(), sync, ...change });

const vote = (name: string, change: Partial<Vote> = {}): Vote => ({
  name,
  leaderRevision: 5,
  lsn: 5000,
  priority: 1,
  leaseId: `lease-${name}`,
  modRevision: 50,
  ...change,
});

const unreachable = {
  leaderRevision: 5,
  how: 'refused',
  heardAt: 0,
  detectedAt: given.NOW,
} as const;
const later = { now: given.NOW + 1000 };
const disconnected = given.standbySql('n1', { follows: false, walReceiver: null });

const standby = (view: Partial<ClusterView> = {}, change: Partial<Observation> = {}): Observation =>
  given.replica({
    settings: settings(),
    cluster: given.known(cluster(view)),
    postgres: given.running(disconnected),
    unreachable,
    ...change,
  });

/** Both have voted. */
const voted = (n3: Partial<Vote> = {}, change: Partial<Observation> = {}): Observation =>
  standby({ votes: [vote('n2'), vote('n3', n3)] }, change);

const afterTakeover: Partial<ClusterView> = {
  leader: { name: 'n3', leaseId: 'lease-n3', createRevision: 5, modRevision: 60 },
  timelines: { claims: [[2, 'n3']], modRevision: 60 },
  takeovers: [{ timeline: 2, from: 'n1' }],
};
const deposed = (change: Partial<Observation> = {}): Observation =>
  given.leader({ settings: settings(), cluster: given.known(cluster(afterTakeover)), ...change });
const suspended = (view: Partial<ClusterView>, change: Partial<Observation> = {}): Observation =>
  deposed({ cluster: given.known(cluster(view)), suspended: true, ...change });
const noEtcd = { known: false, why: 'no answer' } as const;
const votedFor = (ms: number): Partial<Observation> => ({
  memory: { ...deposed().memory, votedSince: given.NOW - ms },
});
const cascading = {
  unreachable: undefined,
  settings: settings({ tags: { ...given.plainTags, replicatefrom: 'n1' } }),
};

const follows = (name: string): ExpectedStep[] => [{ do: 'follow', upstream: { name } }];

function acquires(...voters: string[]): ExpectedStep[] {
  const votes = voters.map((name) => ({ name, modRevision: 50 }));
  const takeover = { from: 'n1', leaderRevision: 5, configRevision: 3, recordMs: 60_000, votes };
  return [
    { do: 'campaign', claim: 2, sync: { modRevision: 7, content: { leader: 'n2' } }, takeover },
    'setSynchronousNames',
    promotesTo(2),
  ];
}

function group(
  rule: string,
  steps: readonly ExpectedStep[],
  because: string,
  rows: Readonly<Record<string, Observation>>,
): Case[] {
  return Object.entries(rows).map(([name, observation]) => ({
    given: name,
    observation,
    rule,
    steps,
    because,
  }));
}

export const cases: readonly Case[] = [
  ...group(
    'takeover.vote',
    [{ do: 'vote', leaderRevision: 5, priority: 1 }],
    'it has no valid vote',
    {
      'an unreachable leader': standby(),
      'an incomplete own vote': standby({ votes: [vote('n2', { lsn: null })] }),
      'a vote of the previous daemon': standby({ votes: [vote('n2', { leaseId: 'old' })] }),
      'a walreceiver despite the vote': voted({}, { postgres: given.running(given.standbySql()) }),
    },
  ),
  ...group('takeover.vote', [{ do: 'vote', priority: 0 }], 'others need its vote', {
    'the nofailover tag': standby({}, { settings: settings({ tags: nofailover }) }),
  }),
  ...group('takeover.acquire', acquires('n2', 'n3'), 'it has every acknowledged commit', {
    'equal votes': voted(),
    'a preferred standby that has just given way': standby({
      votes: [vote('n2'), vote('n3', { priority: 9 })],
      members: members({
        n3: { tenure: { version: '1', incarnation: null, takeover: true, gaveWay: 'takeover' } },
      }),
    }),
    'a standby that has replayed more, but was just deposed': standby({
      votes: [vote('n2', { replay: { bytes: 100, obstacle: null } }), vote('n3')],
      takeovers: [{ timeline: 1, from: 'n3' }],
    }),
    'a preferred standby that does not act': voted({ priority: 9 }, later),
  }),
  ...group('takeover.acquire', acquires('n2'), 'every commit needs this standby', {
    'priority mode': standby(
      { sync: { ...sync, standbys: ['n2'], quorum: 0 }, votes: [vote('n2')] },
      { ...later, settings: settings({ synchronousMode: 'on' }) },
    ),
    'two required standbys': standby({ sync: { ...sync, quorum: 0 }, votes: [vote('n2')] }, later),
  }),
  ...group('takeover.wait', [], 'a commit could be lost', {
    'one of two votes': standby({ votes: [vote('n2')] }, later),
    'a voter that is ahead, and whose WAL cannot be fetched': standby(
      {
        votes: [vote('n2'), vote('n3', { lsn: 5001, priority: 0 })],
        members: members({ n3: { connUrl: null } }),
      },
      later,
    ),
    'an incomplete vote': voted({ lsn: null }, later),
    'a vote against an earlier leader': voted({ leaderRevision: 4 }, later),
    'a vote of a replaced daemon': voted({ leaseId: 'old' }, later),
    'a vote from outside /sync': voted({ name: 'n1', leaseId: 'lease-n1' }, later),
    'an older timeline': standby({
      votes: [vote('n2'), vote('n3')],
      timelines: { claims: [[2, 'n1']], modRevision: 5 },
    }),
  }),
  ...group('takeover.wait', [], 'another standby should win', {
    'a higher failover_priority': voted({ priority: 9 }),
    'a preferred standby that can fetch the missing WAL': voted({ lsn: 4999, priority: 9 }),
    'a vote that may still come': standby({ sync: { ...sync, quorum: 0 }, votes: [vote('n2')] }),
    'a failed watchdog': voted({}, { watchdogFailure: 'it is missing' }),
  }),
  ...group('takeover.withdraw', ['withdrawVote'], 'it may reconnect only without a vote', {
    'a leader that answers, or a new daemon': voted({}, { unreachable: undefined }),
    'a stopped PostgreSQL': voted({}, { postgres: given.stopped('in archive recovery') }),
    'a pause': voted({}, { settings: settings({ paused: true }) }),
    'a removed setting': voted({}, { settings: given.settings() }),
    'a request': voted(
      {},
      { request: { id: 1, do: 'reinitialize', force: true, fromLeader: true } },
    ),
  }),
  ...group('takeover.unavailable', follows('n1'), 'the lease applies', {
    'a failsafe promise': standby(
      {},
      { promise: { leader: 'n1', until: given.NOW + 1, slots: {} } },
    ),
    'unreplayed WAL after a restart': standby(
      {},
      { postgres: given.running({ ...disconnected, receiveLsn: null }) },
    ),
  }),
  ...group('follow.steady', follows('n3'), 'n3 has taken over', {
    'a void vote': standby({ ...afterTakeover, votes: [vote('n2')] }, { unreachable: undefined }),
    'replicatefrom names the deposed primary': standby(afterTakeover, cascading),
  }),
  ...group('follow.steady', follows('n1'), 'n1 has rejoined', {
    'replicatefrom names the old leader': standby(
      { ...afterTakeover, members: members({ n1: { timeline: 2 } }) },
      cascading,
    ),
  }),
  ...group('takeover.deposed', [stops('immediate')], 'its successor is writing', {
    'a deposed primary': deposed(),
    'a pause since the takeover': deposed({ settings: settings({ paused: true }) }),
    'a shutdown since the takeover': deposed({ stopping: true }),
  }),
  ...group('takeover.deposed', ['killEverything', 'markStandby'], 'a job may take minutes', {
    'a running switchover': deposed({ job: { ...given.ended('handover', true), outcome: null } }),
  }),
  ...group('takeover.deposed', ['killEverything', 'markStandby'], 'it must answer nothing more', {
    'a suspended primary with a successor': suspended(afterTakeover),
    'a suspended primary whose key is gone': suspended({ leader: null }),
  }),
  ...group('takeover.suspended', [], 'it may have been replaced, or is about to be', {
    'a suspended primary without etcd': suspended({}, { cluster: noEtcd }),
    'a starved primary that awaits the votes': suspended({}, { awaitsVotes: true }),
    'a starved primary that awaits the votes without etcd': suspended(
      {},
      { cluster: noEtcd, reachesStandbys: true, awaitsVotes: true },
    ),
    'a suspended primary whose standbys have voted': suspended({}, votedFor(100)),
  }),
  ...group('takeover.resume', ['resumeServer'], 'it was not replaced', {
    'a suspended primary that holds the key': suspended({}),
    'a suspended primary whose daemon stops': suspended({}, { stopping: true }),
    'votes that have led to no takeover': suspended({}, votedFor(5000)),
    'standbys that answer without etcd': suspended({}, { cluster: noEtcd, reachesStandbys: true }),
  }),
];
