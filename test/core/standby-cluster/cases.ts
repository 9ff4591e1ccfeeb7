/** Decisions in a standby cluster: n1 is the standby leader, and the remote cluster has the servers r8 and r9. */
import type { Memory } from '../../../src/core/model/memory.ts';
import type {
  ClusterView,
  Observation,
  Upstream,
  UpstreamFacts,
} from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { type Case, type ExpectedStep, promotesTo, startsStandbyOf, stops } from '../decisions.ts';
import * as given from '../observations.ts';

type Change = Partial<Observation>;

export const R8: Upstream = { name: 'r8', host: '127.0.0.1', port: 5438, remote: 'replica' };
export const R9: Upstream = { ...R8, name: 'r9', port: 5439 };
const servers = [R8, R9];
const members = [
  given.member('n1', { role: 'standby_leader' }),
  given.member('n2'),
  given.member('n3'),
];

const set = (change: Partial<Settings> = {}): Change => ({
  settings: given.settings({
    standbyCluster: true,
    remoteServers: servers,
    useSlots: false,
    ...change,
  }),
});
const keys = (change: Partial<ClusterView> = {}): Change => ({
  cluster: given.known(given.cluster({ members, ...change })),
});
const knows = (change: Partial<Memory> = {}): Change => ({
  memory: given.memory({
    lastRole: 'replica',
    standbyCluster: { servers, source: null },
    ...change,
  }),
});
const answers = (remote: Upstream, change: Partial<UpstreamFacts> = {}): Change => ({
  remote,
  upstream: given.known(given.upstream({ name: remote.name, ...change })),
});
const leftAt = (switchLsn: number): Partial<UpstreamFacts> => ({
  timeline: 2,
  lsn: 9000,
  history: [{ timeline: 1, switchLsn, reason: '' }],
});
const vacant = (change: Partial<ClusterView> = {}): Change =>
  keys({ leader: null, members: members.slice(1), ...change });

const build =
  (base: Observation) =>
  (...changes: readonly Change[]): Observation =>
    Object.assign({}, base, set(), keys(), knows(), ...changes);
const leader = build(given.leader({ postgres: given.running(given.standbySql('r8')) }));
const replica = build(given.replica());
const racing = (...changes: readonly Change[]): Observation =>
  replica(vacant(), knows({ leaderlessSince: given.NOW - 100 }), ...changes);
const fresh = (...changes: readonly Change[]): Observation =>
  replica(
    vacant({ initialize: { kind: 'absent' }, members: [] }),
    knows({ lastLeader: null }),
    { postgres: given.emptyDirectory() },
    ...changes,
  );

const cutOff: Change = {
  postgres: given.running(given.standbySql('r8', { walReceiver: null })),
  ...knows({ notStreamingSince: given.NOW - 2000 }),
};
const stopped: Change = {
  postgres: given.stopped('shut down in recovery', { standbySignal: true }),
};
const primary: Change = {
  postgres: given.running(given.primarySql({ synchronousStandbyNames: 'n3' })),
};
const shutDown: Change = {
  postgres: given.stopped('shut down', { standbySignal: true }),
  ...knows({ lastRole: 'primary' }),
};
const removed = set({ standbyCluster: false });
const sync = { leader: 'n1', standbys: ['n3'], quorum: 0, modRevision: 7 };
const failover = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 9 };
const demotion = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: null, modRevision: 9 };
const leaderAhead = keys({
  members: [given.member('n1', { role: 'standby_leader', position: 9000 })],
});
const held = (change: Partial<Settings> = {}): Change =>
  set({ stopHold: 'not its turn', ...change });
const runsJob = (kind: 'start' | 'rewind'): Change => ({
  job: { ...given.ended(kind, true), outcome: null },
});
const NONE = 'no remote server';
/** A replica on timeline 1 that gets nothing from its leader on timeline 2, while r9 answers. */
const leftBehind = (forMs: number, position = 9000): Observation =>
  replica(
    cutOff,
    keys({ members: [given.member('n1', { role: 'standby_leader', timeline: 2, position })] }),
    answers(R9, leftAt(6000)),
    knows({
      notStreamingSince: given.NOW - forMs,
      leaderAnswers: { name: 'r9', at: given.NOW, forMs },
    }),
  );

const follows = (name: string, remote: 'leader' | 'replica' = 'leader'): ExpectedStep => ({
  do: 'follow',
  upstream: { name, remote },
});
const copies = (kind: 'clone' | 'rewind', name: string): ExpectedStep => ({
  do: 'startJob',
  job: { kind, from: { name } },
});
const elected: ExpectedStep = { do: 'campaign', claim: null };

export const cases: readonly Case[] = [
  {
    given: 'no data and no cluster',
    observation: fresh(answers(R8)),
    rule: 'standby.bootstrap',
    steps: ['raceInitialize', copies('clone', 'r8')],
    because: 'the data comes from the remote primary',
  },
  {
    given: 'no data and no remote server',
    observation: fresh(),
    rule: 'standby.bootstrap',
    steps: [],
    because: 'initdb would create a different cluster',
  },
  {
    given: 'no data and a no_leader method',
    observation: fresh(set({ clonesWithoutLeader: true })),
    rule: 'standby.bootstrap',
    steps: ['raceInitialize', copies('clone', 'a backup')],
    because: 'a backup needs no server',
  },
  {
    given: 'a finished first clone',
    observation: replica(
      stopped,
      vacant({ initialize: { kind: 'bootstrapping', owner: 'n2', modRevision: 2 } }),
    ),
    rule: 'standby.initialize',
    steps: [{ do: 'releaseInitialize', leaving: given.SYSTEM }],
    because: 'the cluster exists now',
  },
  {
    given: 'an emptied etcd',
    observation: replica(vacant({ initialize: { kind: 'absent' }, config: { kind: 'absent' } })),
    rule: 'standby.initialize',
    steps: ['restoreInitialize'],
    because: 'no primary will restore it',
  },
  {
    given: 'a streaming standby leader',
    observation: leader(answers(R8)),
    rule: 'standby.lead',
    steps: [follows('r8')],
    because: 'it is never promoted',
  },
  {
    given: 'a paused standby leader',
    observation: leader(set({ paused: true })),
    rule: 'standby.lead',
    steps: [follows('r8')],
    because: 'it keeps the leader key',
  },
  {
    given: 'a left-over /sync',
    observation: leader(keys({ sync, timelines: null })),
    rule: 'standby.lead',
    steps: [{ do: 'writeSync', content: null }, follows('r8')],
    because: 'it would mislead a later promotion',
  },
  {
    given: 'a remote failover',
    observation: leader(cutOff, answers(R9, leftAt(5000))),
    rule: 'standby.lead',
    steps: [follows('r9')],
    because: 'the histories match',
  },
  {
    given: 'a remote failover without etcd',
    observation: leader(cutOff, answers(R9, leftAt(5000)), { cluster: given.unknown('down') }),
    rule: 'blind.wait',
    steps: [follows('r9')],
    because: 'replication needs no lease',
  },
  {
    given: 'a remote failover that lost WAL',
    observation: leader(cutOff, answers(R9, leftAt(4500))),
    rule: 'standby.diverged',
    steps: [stops('fast')],
    because: 'it has to be rewound',
  },
  {
    given: 'the same, seen on a remote standby',
    observation: leader(cutOff, answers(R9, { ...leftAt(4500), inRecovery: true })),
    rule: 'standby.lead',
    steps: [follows(NONE)],
    because: 'only a primary is a reason to discard WAL',
  },
  {
    given: 'other WAL under the same timeline number',
    observation: leader(cutOff, answers(R8, { sameWal: false })),
    rule: 'standby.lead',
    steps: [follows(NONE)],
    because: 'streaming would corrupt the data',
  },
  {
    given: 'the same on a replica',
    observation: replica(cutOff, answers(R8, { sameWal: false })),
    rule: 'standby.diverged',
    steps: [{ do: 'follow', upstream: null }],
    because: 'it needs an operator',
  },
  {
    given: 'a stopped replica that has diverged',
    observation: replica(stopped, answers(R9, leftAt(4500))),
    rule: 'standby.start',
    steps: [copies('rewind', 'r9')],
    because: 'pg_rewind needs a primary',
  },
  {
    given: 'a diverged replica with an archive alone',
    observation: replica(
      stopped,
      knows({ standbyCluster: { servers: [], source: null } }),
      set({ removeDataDirectoryOnDivergedTimelines: true }),
      { upstream: given.known(given.upstream({ ...leftAt(4500), inRecovery: true })) },
    ),
    rule: 'standby.start',
    steps: [copies('clone', 'n1')],
    because: 'there is no primary to rewind from',
  },
  {
    given: 'a stopped standby leader and no answer',
    observation: leader(stopped),
    rule: 'standby.start',
    steps: [startsStandbyOf(NONE)],
    because: 'it serves reads until its WAL can be compared',
  },
  {
    given: 'a standby leader that cannot start',
    observation: leader(stopped, knows({ failures: [{ kind: 'start', at: given.NOW, why: '' }] })),
    rule: 'standby.give-up',
    steps: ['killEverything', 'markStandby', 'resign'],
    because: 'a replica can lead',
  },
  {
    given: 'a restarted daemon',
    observation: leader({ lease: given.ownLease('new') }, knows({ formerLeaseIds: ['lease-n1'] })),
    rule: 'standby.take-over',
    steps: ['takeOver'],
    because: 'the key is its own',
  },
  {
    given: 'a parameter raised on the remote primary',
    observation: leader({
      postgres: given.running(given.standbySql('r8', { replayPaused: true }), {
        replayNeeds: { max_connections: 200 },
      }),
    }),
    rule: 'standby.raise',
    steps: [{ do: 'startJob', job: { kind: 'restart', as: 'standby' } }],
    because: 'replay waits for it',
  },
  {
    given: 'a switchover',
    observation: leader(keys({ failover }), { peers: [given.peer('n2', 5000)] }),
    rule: 'hand-over.requested',
    steps: [{ do: 'resign', candidate: 'n2', floorLsn: 5000 }],
    because: 'nothing has to be stopped',
  },
  {
    given: 'a switchover from a Patroni that streams on',
    observation: racing(
      vacant({ failover, members: [given.member('n1', { tenure: null }), given.member('n2')] }),
      { peers: [given.peer('n1', 6000)] },
    ),
    rule: 'campaign.race',
    steps: [elected],
    because: 'each would wait for the other',
  },
  {
    given: 'a peer on a later remote timeline',
    observation: racing({ peers: [given.peer('n3', 4800, { timeline: 2 })] }),
    rule: 'campaign.race',
    steps: [],
    because: 'remote timelines are never reserved here',
  },
  {
    given: 'too much lag to be elected',
    observation: racing(
      answers(R8),
      vacant({ status: { optime: 9e9, slots: {}, retainSlots: [] } }),
      knows({ leaderlessSince: given.NOW - 6000 }),
    ),
    rule: 'standby.catch-up',
    steps: [follows('r8', 'replica')],
    because: 'the remote cluster has the WAL',
  },
  {
    given: 'a primary that died before its demotion',
    observation: racing(vacant({ sync })),
    rule: 'campaign.race',
    steps: [],
    because: 'only n3 has every acknowledged commit',
  },
  {
    given: 'the section on a synchronous primary',
    observation: leader(primary, keys({ sync })),
    rule: 'standby.demote',
    steps: [stops('fast')],
    because: 'waiting commits must not be released first',
  },
  {
    given: 'the same in a pause',
    observation: leader(primary, keys({ sync }), set({ paused: true })),
    rule: 'standby.demote',
    steps: [stops('fast')],
    because: 'the other site may already accept writes (L1)',
  },
  {
    given: 'a primary that has shut down',
    observation: leader(shutDown),
    rule: 'standby.demoted',
    steps: [{ do: 'writeDemotion', timeline: 1, lsn: 5000 }],
    because: 'the other site must get that far',
  },
  {
    given: 'a published demotion',
    observation: leader(shutDown, keys({ demotion }), answers(R8, { inRecovery: true })),
    rule: 'standby.start',
    steps: [startsStandbyOf('r8')],
    because: 'the other site need not be promoted yet',
  },
  {
    given: 'a primary that crashed during its demotion',
    observation: leader({ postgres: given.stopped('in production') }),
    rule: 'standby.start',
    steps: [startsStandbyOf(NONE)],
    because: 'there is no shutdown checkpoint to publish',
  },
  {
    given: 'a demotion that is taken back',
    observation: leader(shutDown, removed),
    rule: 'lead.start-then-promote',
    steps: [startsStandbyOf(null)],
    because: 'the old timeline has ended',
  },
  {
    given: 'the section removed after the remote demotion',
    observation: leader(removed, answers(R8, { inRecovery: true })),
    rule: 'lead.promote',
    steps: ['claim', promotesTo(2)],
    because: 'no other member takes the next timeline',
  },
  {
    given: 'the section removed with the remote cluster unreachable',
    observation: leader(removed),
    rule: 'lead.promote',
    steps: ['claim', promotesTo(12)],
    because: 'it may be failing over by itself',
  },
  {
    given: 'a stopped site that is promoted again after the other site has taken timeline 12',
    observation: leader(
      removed,
      knows({ standbyCluster: { servers: [], source: null } }),
      keys({ otherSite: { scope: 'west', timelines: { isFirst: true, usedThere: 12 } } }),
    ),
    rule: 'lead.promote',
    steps: ['claim', promotesTo(21)],
    because: "a restore follows the highest timeline, and 13 to 20 are the other site's",
  },
  {
    given: 'the section removed beside a remote primary',
    observation: racing(removed, answers(R9, leftAt(5000))),
    rule: 'campaign.race',
    steps: ['campaign', promotesTo(13)],
    because: 'its timelines must not be reused',
  },
  {
    given: 'the section removed without a confirmed lease',
    observation: leader(removed, { lease: given.leaderLease({ deadline: given.NOW }) }),
    rule: 'lead.unproven',
    steps: [],
    because: 'another member may lead by now',
  },
  {
    given: 'an unreadable /config',
    observation: racing(
      removed,
      vacant({ config: { kind: 'garbage', text: '{', modRevision: 3 } }),
    ),
    rule: 'standby.unknown-config',
    steps: [],
    because: 'the section was not removed',
  },
  {
    given: 'a replica that gets nothing from its leader',
    observation: replica(
      cutOff,
      leaderAhead,
      answers(R8),
      knows({ notStreamingSince: given.NOW - 30_000 }),
    ),
    rule: 'standby.bypass',
    steps: [follows('r8', 'replica')],
    because: 'the remote primary has the WAL',
  },
  {
    given: 'the same replica, caught up',
    observation: replica({ postgres: given.running(given.standbySql('r8')) }),
    rule: 'follow.steady',
    steps: [{ do: 'follow', upstream: { name: 'n1' } }],
    because: 'one stream between the sites is enough',
  },
  {
    given: 'a replica that has not reached the timeline of its leader for 25 s',
    observation: leftBehind(25_000),
    rule: 'follow.steady',
    steps: [{ do: 'follow', upstream: { name: 'n1' } }],
    because: 'a restart would begin the wait for the bypass anew',
  },
  {
    given: 'the same for 30 s',
    observation: leftBehind(30_000),
    rule: 'standby.bypass',
    steps: [follows('r9', 'replica')],
    because: 'a leader that was cloned lacks the older WAL',
  },
  {
    given: 'the same for 50 s',
    observation: leftBehind(50_000),
    rule: 'standby.diverged',
    steps: [stops('fast')],
    because: 'the bypass has not helped, so its recovery may target another timeline',
  },
  {
    given: 'the same for 25 s, with as much WAL as its leader',
    observation: leftBehind(25_000, 5000),
    rule: 'standby.diverged',
    steps: [stops('fast')],
    because: 'no bypass will come',
  },
  {
    given: "a running leader that awaits its site's clone",
    observation: leader(held()),
    rule: 'standby.hold',
    steps: [stops('immediate')],
    because: 'no clone may copy its data',
  },
  {
    given: 'the same leader, stopped',
    observation: leader(held(), stopped),
    rule: 'standby.hold',
    steps: ['resign'],
    because: 'the member with the new data is to lead',
  },
  {
    given: 'the same leader in a pause',
    observation: leader(held({ paused: true })),
    rule: 'standby.hold',
    steps: [],
    because: 'a pause stops no server',
  },
  {
    given: "data of another system that await the site's clone",
    observation: racing(
      held(),
      stopped,
      vacant({ initialize: { kind: 'initialized', systemIdentifier: '7', modRevision: 2 } }),
    ),
    rule: 'standby.hold',
    steps: [],
    because: 'the daemon must not exit',
  },
  {
    given: "a start before the site's clone",
    observation: replica(held(), runsJob('start')),
    rule: 'standby.hold',
    steps: ['cancelJob'],
    because: 'it may wait for WAL for ever',
  },
  {
    given: "a rewind before the site's clone",
    observation: replica(held(), stopped, runsJob('rewind')),
    rule: 'busy.wait',
    steps: [],
    because: 'half a rewind is no copy',
  },
  {
    given: '/sync on the timeline of the demotion',
    observation: leader(keys({ sync, demotion })),
    rule: 'standby.lead',
    steps: [follows('r8')],
    because: 'other members may lack acknowledged commits',
  },
  {
    given: 'the section during the long checkpoint of a restart',
    observation: leader(primary, keys({ sync }), {
      job: {
        ...given.ended('restart', true),
        outcome: null,
        stage: 'before-stop' as const,
        startedAt: 0,
      },
    }),
    rule: 'busy.wait',
    steps: [],
    because: 'commits must still wait for the synchronous standby',
  },
];
