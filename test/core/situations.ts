/** Generates observations from every cluster, server, lease and memory state that rules distinguish. */

import { NO_ETCD_RESET } from '../../src/core/dcs-reset/detection.ts';
import type { Memory } from '../../src/core/model/memory.ts';
import type { ClusterView, Known, LeaseFacts, Observation } from '../../src/core/model/model.ts';
import * as given from './observations.ts';
import { servers } from './servers.ts';
import { sender as walSender } from './sync/synchronous-scenes.ts';

const claims = (timelines: ClusterView['timelines']): Partial<ClusterView> => ({ timelines });
const clusters: readonly Known<ClusterView>[] = [
  given.unknown('no endpoint answers'),
  given.known(given.cluster()),
  given.known(
    given.cluster({
      ...claims({
        claims: [
          [1, 'n1'],
          [2, 'n2'],
        ],
        modRevision: 9,
      }),
      leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 5, modRevision: 6 },
    }),
  ),
  given.known(
    given.cluster({ leader: { name: 'n2', leaseId: 'former', createRevision: 5, modRevision: 6 } }),
  ),
  given.known(
    given.cluster({
      leader: { name: 'n2', leaseId: 'strange', createRevision: 5, modRevision: 6 },
    }),
  ),
  given.known(
    given.cluster({ leader: { name: 'ghost', leaseId: null, createRevision: 5, modRevision: 5 } }),
  ),
  given.known(
    given.cluster({
      leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 5, modRevision: 6 },
      failover: { leader: 'n2', candidate: 'n3', scheduledAt: null, modRevision: 7 },
    }),
  ),
  given.known(
    given.cluster({
      leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 5, modRevision: 6 },
      failover: { leader: 'n2', candidate: 'n3', scheduledAt: 'tomorrow', modRevision: 7 },
    }),
  ),
  given.known(
    given.cluster({
      leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 5, modRevision: 6 },
      failover: { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 4 },
    }),
  ),
  given.known(given.leaderless()),
  given.known(
    given.leaderless({
      failover: { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 4 },
    }),
  ),
  given.known(
    given.leaderless({
      handover: { leader: 'n1', floorLsn: 9000, timeline: 1, candidate: 'n3', modRevision: 9 },
    }),
  ),
  given.known(given.leaderless({ initialize: { kind: 'absent' }, members: [] })),
  ...['n2', null].map((owner) =>
    given.known(given.leaderless({ initialize: { kind: 'bootstrapping', owner, modRevision: 3 } })),
  ),
  given.known(given.leaderless({ initialize: { kind: 'garbage', text: 'x', modRevision: 3 } })),
  given.known(given.leaderless({ history: [{ timeline: 1, switchLsn: 10, reason: '' }] })),
  given.known(
    given.leaderless({
      history: null,
      timelines: null,
      status: { optime: null, slots: {}, retainSlots: [] },
    }),
  ),
];
const leases: readonly LeaseFacts[] = [
  given.ownLease('n2', { leaseId: null }),
  given.ownLease('n2'),
  given.ownLease('n2', { deadline: given.NOW - 1 }),
  given.ownLease('n2', {
    holdsLeaderKey: true,
    leaderModRevision: 6,
    deadline: given.NOW + 20_000,
  }),
  given.ownLease('n2', { holdsLeaderKey: true, leaderModRevision: 6, deadline: given.NOW + 10 }),
];
const failures = (kind: 'start' | 'promote' | 'rewind'): Memory['failures'] =>
  [1, 2, 3].map(() => ({ kind, at: given.NOW - 10, why: 'x' }));
const memories: readonly Memory[] = [
  given.memory({
    formerLeaseIds: ['former'],
    lastLeader: { ...given.LAST_LEADER, tenure: false, paused: true },
  }),
  given.memory({ lastRole: 'primary', primaryDownSince: 1, leaderlessSince: given.NOW - 100_000 }),
  given.memory({
    lastRole: 'replica',
    notStreamingSince: 1,
    leaderAnswers: { name: 'n1', at: given.NOW, forMs: given.NOW - 1 },
    leaderlessSince: given.NOW - 10,
    failures: failures('rewind'),
    store: {
      ...NO_ETCD_RESET,
      replaced: 1,
      since: given.NOW - 1000,
      leader: 'n1',
      leaderKey: 6,
      past: [{ leaseId: null, modRevision: 5 }],
    },
  }),
  given.memory({
    lastRole: 'replica',
    failures: failures('promote'),
    promotedHere: [1],
    promotionAsked: { pid: 100, startTicks: 1 },
    crashes: [1, 2, 3].map((ago) => given.NOW - ago),
  }),
  given.memory({
    lastRole: 'primary',
    failures: failures('start'),
    silence: {
      answeredBy: { pid: 100, startTicks: 1 },
      since: given.NOW - 60_000,
      lastAt: given.NOW,
      looks: 9,
    },
    promotionRefused: given.NOW - 100,
  }),
  given.memory({
    lastLeader: null,
    lastRole: 'primary',
    diskSilence: { since: given.NOW - 60_000, lastAt: given.NOW, flushedLsn: 5000, looks: 9 },
  }),
];
const jobs: readonly Observation['job'][] = [
  null,
  {
    ...given.ended('clone', true, given.copyOf('gone')),
    outcome: null,
    stage: 'reading-source',
    phase: 'copying',
    startedAt: given.NOW - 60_000,
  },
  { ...given.ended('start', true, given.asPrimary), outcome: null },
  {
    ...given.ended('start', true, given.asStandby('gone')),
    outcome: null,
    startedAt: given.NOW - 20_000,
  },
  { ...given.ended('promote', true), outcome: null },
  given.ended('handover', false, '', 'nobody caught up'),
  given.ended('reinitialize', true, given.copyOf('n1')),
  given.ended('stop', false, 'fast', 'timeout'),
];
const modes: readonly Pick<Observation, 'stopping' | 'settings'>[] = [
  { stopping: false, settings: given.settings() },
  { stopping: true, settings: given.settings() },
  { stopping: false, settings: given.settings({ paused: true }) },
  { stopping: true, settings: given.settings({ paused: true }) },
];
const FILTER = { role: null, olderThan: null, pendingOnly: false };
const NONE = { request: null, scheduledRestart: null, promise: null };
const asked: readonly Pick<
  Observation,
  'upstream' | 'vanishedLeaseMs' | 'peers' | 'request' | 'scheduledRestart' | 'promise'
>[] = [
  {
    ...NONE,
    upstream: given.known(
      given.upstream({ timeline: 2, history: [{ timeline: 1, switchLsn: 5000, reason: '' }] }),
    ),
    vanishedLeaseMs: given.known(0),
    peers: [],
  },
  {
    ...NONE,
    upstream: given.unknown('refused'),
    vanishedLeaseMs: given.known(0),
    peers: [],
    request: { do: 'restart', id: 1, filter: FILTER, timeoutMs: null },
  },
  {
    ...NONE,
    upstream: given.known(given.upstream()),
    vanishedLeaseMs: given.known(0),
    peers: [],
    request: { do: 'reinitialize', id: 1, force: true, fromLeader: false },
  },
  {
    ...NONE,
    upstream: given.unknown('refused'),
    vanishedLeaseMs: given.known(0),
    peers: [],
    scheduledRestart: {
      filter: FILTER,
      timeoutMs: null,
      at: '2026-12-01T03:00:00Z',
      postmasterStartTime: null,
    },
  },
  {
    ...NONE,
    upstream: given.unknown('refused'),
    vanishedLeaseMs: given.known(0),
    peers: [given.peer('n3', 5000)],
  },
  {
    ...NONE,
    upstream: given.unknown('refused'),
    vanishedLeaseMs: given.known(0),
    peers: [given.peer('n3', 5000)],
    promise: { leader: 'n1', until: given.NOW + 5000, slots: { n3: 4500 } },
  },
  {
    ...NONE,
    upstream: given.known(
      given.upstream({ timeline: 2, history: [{ timeline: 1, switchLsn: 4000, reason: '' }] }),
    ),
    vanishedLeaseMs: given.known(5000),
    peers: [],
  },
];

function* situations(): Generator<Observation> {
  for (const cluster of clusters)
    for (const postgres of servers)
      for (const lease of leases)
        for (const memory of memories)
          for (const job of jobs)
            for (const mode of modes)
              for (const answers of asked) {
                // Operator requests do not depend on earlier cycles.
                const requests = answers.request !== null || answers.scheduledRestart !== null;
                if (requests && memory !== memories[0]) continue;
                yield given.replica({ cluster, postgres, lease, memory, job, ...mode, ...answers });
              }
}

const sender = {
  pid: 1,
  applicationName: 'n3',
  userName: '',
  clientAddress: null,
  state: 'streaming',
  syncState: 'sync',
  syncPriority: 1,
  flushLsn: 5000,
  slotName: 'n3',
  startedAt: '',
};
const led = (sync: ClusterView['sync']): ClusterView =>
  given.cluster({
    leader: { name: 'n2', leaseId: 'lease-n2', createRevision: 5, modRevision: 6 },
    sync,
  });
const syncKeys: readonly ClusterView['sync'][] = [
  null,
  { leader: 'n2', standbys: ['n3'], quorum: 0, modRevision: 9 },
  { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1, modRevision: 9 },
  { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 9 },
  { leader: null, standbys: [], quorum: 0, modRevision: 9, unreadable: true },
];

/** Every state of `/sync`, in every mode. */
function* synchronousSituations(): Generator<Observation> {
  const senders = [[], [sender], [sender, { ...sender, pid: 2, slotName: null }]];
  const more = senders.map((walSenders) => given.running(given.primarySql({ walSenders })));
  const named = given.primarySql({ synchronousStandbyNames: '"n3"' });
  more.push(given.running(named, { doorShut: true }));
  for (const sync of syncKeys)
    for (const cluster of [led(sync), given.cluster({ sync }), given.leaderless({ sync })])
      for (const synchronousMode of ['on', 'quorum', 'off'] as const)
        for (const synchronousModeStrict of [false, true])
          for (const stopping of [false, true])
            for (const lease of leases)
              for (const memory of memories)
                for (const postgres of [...servers, ...more]) {
                  const settings = given.settings({ synchronousMode, synchronousModeStrict });
                  const known = given.known(cluster);
                  const peers = [given.peer('n3', 5000)];
                  yield given.replica({
                    cluster: known,
                    settings,
                    stopping,
                    lease,
                    memory,
                    postgres,
                    peers,
                  });
                }
}

/** Every combination that a rule may tell apart, more than 100,000. */
export function* all(): Generator<Observation> {
  yield* situations();
  const unconfirmed = { leader: 'n3', timeline: 0, lsn: 1, count: 1 };
  for (const postgres of servers)
    yield given.leader({ postgres, cluster: given.known(given.cluster({ unconfirmed })) });
  yield given.contender({
    settings: given.settings({ primaryRaceBackoffMs: 1000 }),
    memory: given.memory({ leaderlessSince: given.NOW, received: { lsn: 1, at: given.NOW } }),
  });
  const watchdogFailure = 'the watchdog /dev/watchdog cannot be used: EIO';
  for (const postgres of servers) yield given.leader({ postgres, watchdogFailure });
  for (const postgres of servers)
    yield given.contender({ postgres, peers: [given.peer('n3', 5001)] });
  const memory = given.memory({ notStreamingSince: 1, stranded: { lsn: 4000, since: 0 } });
  const earlyEnds = { count: 9, at: given.NOW };
  yield given.replica({
    memory: given.memory({ earlyEnds }),
    postgres: given.stopped('shut down'),
  });
  yield given.replica({ memory: given.memory({ parted: { timeline: 1, why: 'other WAL' } }) });
  for (const one of [{ hasWal: false }, { systemIdentifier: '1' }])
    yield given.replica({ memory, upstream: given.known(given.upstream(one)) });
  const begun = given.memory({ startedAt: given.NOW, formerLeaseIds: ['7'] });
  const emptied = given.known(given.leaderless({ initialize: { kind: 'absent' } }));
  const lease = given.ownLease('n1', { deadline: given.NOW + 10_000 });
  for (const postgres of servers)
    yield given.leader({ postgres, cluster: emptied, lease, memory: begun });
  yield given.replica({
    memory: given.memory({ notStreamingSince: 1 }),
    upstream: given.unknown('password authentication failed'),
  });
  yield given.leader({
    postgres: given.running(given.primarySql({ walSenders: [walSender('n2')] })),
    memory: given.memory({ crashes: [3, 2, 1].map((ago) => given.NOW - ago) }),
  });
  yield given.contender({
    settings: given.settings({ clonesWithoutLeader: true }),
    postgres: given.emptyDirectory(),
  });
  yield* synchronousSituations();
}
