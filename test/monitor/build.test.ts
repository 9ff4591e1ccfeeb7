import { expect, test } from 'vitest';
import { buildStatus } from '../../src/monitor/build.ts';
import type { Collected } from '../../src/monitor/collected.ts';
import { parseReport, type Report } from '../../src/monitor/report.ts';
import { ageBeyond, type WalTimes, withSample } from '../../src/monitor/wal-times.ts';
import type {
  ClusterState,
  ClusterStatus,
  ReplicationStatus,
} from '../../src/protocol/cluster-status.ts';
import type { SenderStatistics } from '../../src/protocol/statistics.ts';
import { fixture } from '../api/fixtures.ts';
import { NOW, replica, settings, view } from '../api/snapshots.ts';
import { END, NO_FAILOVERS, report, sender } from './reports.ts';

/** Changes to a healthy cluster. A null report is a dead member. */
type Change = Partial<Collected & Record<'n1' | 'n2' | 'n3', Report | null>>;

function build(change: Change): ClusterStatus {
  const members = view().members.map((key) => {
    const { [key.name as 'n1']: given = report(key.name) } = change;
    const health = {
      healthy: true,
      lastHealthCheck: null,
      failureCount: 0,
      responseTime: 1,
      downSince: null,
    };
    return {
      name: key.name,
      key,
      goneSince: null,
      health,
      report: given,
      reportedAt: NOW,
      failure: given ? null : 'refused',
    };
  });
  return buildStatus({
    snapshot: replica(),
    etcdReadFailed: false,
    wallMs: NOW,
    members,
    leaseExpiresAt: null,
    failovers: NO_FAILOVERS,
    totals: { recoveries: 0, healthCheckFailures: 0 },
    primaryChangedAt: null,
    walTimes: [],
    previous: null,
    ...change,
  });
}

const working = (name: string, kind: string): Report => ({
  ...report(name),
  job: { kind, phase: '', startedAt: '', percent: null },
});
const n2Behind = (bytes: number, replayLagSeconds: number | null): Report =>
  report('n1', {
    senders: [sender('n2', { replayLsn: END - bytes, replayLagSeconds }), sender('n3')],
  });
const unconfirmed = (commitWaitMs: number | null = null): Report =>
  report('n1', { commitWaitMs, senders: [sender('n2'), sender('n3', { syncState: 'async' })] });
const n3Holds = (lsns: Partial<SenderStatistics>): Change => ({
  n1: report('n1', { commitWaitMs: 5000, senders: [sender('n2'), sender('n3', lsns)] }),
  walTimes: [{ lsn: END, at: NOW - 5000 }],
});
const vacant = replica({ cluster: view({ leader: null }) });
const withoutEtcd = replica({ clusterReadAt: NOW - 20_000 });
const paused = { paused: true, settings: settings({ paused: true }) };

test.each<[string, ClusterState, Change, string[]]>([
  ['all is well', 'healthy', {}, []],
  ['a pause', 'healthy', { snapshot: replica(paused) }, ['paused']],
  ['a burst of writes', 'healthy', { n1: n2Behind(9e6, 2) }, []],
  ['an earlier failover', 'healthy', { primaryChangedAt: NOW - 15_000 }, []],
  ['a lasting lag', 'degraded', { n1: n2Behind(9e6, 40) }, ['n2: replay is 40 s behind']],
  [
    'a lag from paused replay',
    'degraded',
    { n1: n2Behind(9e6, 40), n2: report('n2', { replayPaused: true }) },
    ['n2: WAL replay is paused'],
  ],
  ['a dead standby', 'degraded', { n2: null }, ['n2: refused']],
  ['a dead leader with a lease', 'degraded', { n1: null }, ['n1: refused']],
  [
    'a disconnected synchronous standby',
    'degraded',
    { n3: report('n3', { receiver: null }) },
    ['n3: the standby is not streaming'],
  ],
  [
    'standbys that stream but confirm nothing',
    'degraded',
    { n1: unconfirmed() },
    ['commits exist only on n1'],
  ],
  [
    'commits that wait for no standby',
    'degraded',
    { n1: unconfirmed(5000) },
    ['commits on n1 wait'],
  ],
  [
    'a synchronous standby that hangs',
    'degraded',
    { ...n3Holds({ flushLsn: END - 100, replayLsn: END - 200 }), n3: null },
    [
      'n3: commits wait for this standby: it has not confirmed that their WAL is on its disk',
      'n3: refused',
    ],
  ],
  [
    'a synchronous standby that flushes but does not replay',
    'degraded',
    n3Holds({ replayLsn: END - 200 }),
    ['n3: commits wait for this standby: WAL replay is behind'],
  ],
  ['two primaries', 'degraded', { n2: report('n2', { inRecovery: false }) }, ['primary: n1, n2']],
  ['a full etcd', 'degraded', { snapshot: replica({ cluster: view({ full: true }) }) }, ['quota']],
  ['a primary without etcd', 'degraded', { etcdReadFailed: true }, ['cannot read etcd']],
  [
    'no eligible standby',
    'degraded',
    { snapshot: vacant, n1: null, n3: null },
    ['leader key', 'n1', 'n3'],
  ],
  [
    'no leader in a pause',
    'degraded',
    { snapshot: { ...vacant, ...paused }, n1: null },
    ['leader key', 'paused', 'n1'],
  ],
  ['a clone and a death', 'degraded', { n2: working('n2', 'clone'), n3: null }, ['clone', 'n3']],
  ['a leader race', 'failover_in_progress', { snapshot: vacant, n1: null }, ['leader key', 'n1']],
  [
    'a leader before its promotion',
    'failover_in_progress',
    { n1: report('n1', { inRecovery: true }) },
    ['in recovery'],
  ],
  ['a switchover', 'failover_in_progress', { n1: working('n1', 'handover') }, []],
  ['a new primary', 'failover_complete', { primaryChangedAt: NOW - 14_000, n2: null }, ['n2']],
  ['a rewind', 'recovery_in_progress', { n2: working('n2', 'rewind') }, ['n2: rewind']],
  ['neither etcd nor a primary', 'unknown', { snapshot: withoutEtcd, n1: null }, ['etcd', 'n1']],
  [
    'etcd never read',
    'unknown',
    { snapshot: replica({ cluster: null, clusterReadAt: null }) },
    ['not read etcd yet'],
  ],
])('%s: %s', (_, state, change, problems) => {
  expect(build(change)).toMatchObject({
    state,
    problems: problems.map((text) => expect.stringContaining(text)),
  });
});

const from = (name: string, port: number, below: string): Report =>
  report(name, { receiver: { host: '127.0.0.1', port }, senders: [sender(below)] });

test.each<[string, Change, Partial<ReplicationStatus>]>([
  ['caught up, with a leftover replay_lag', { n1: n2Behind(0, 7) }, { lagBytes: 0, lagSeconds: 0 }],
  ['queried earlier than the primary', { n2: report('n2', { lsn: END - 500 }) }, { lagBytes: 0 }],
  [
    'behind after an idle time',
    {
      n1: n2Behind(8, null),
      walTimes: [
        { lsn: END - 8, at: 0 },
        { lsn: END, at: NOW - 3000 },
      ],
    },
    { lagBytes: 8, lagSeconds: 3 },
  ],
  [
    'stalled between two replies',
    {
      n1: n2Behind(8, 5),
      previous: { at: NOW - 2000, members: build({ n1: n2Behind(8, 5) }).members },
    },
    { lagSeconds: 7 },
  ],
  [
    'cascading, with a leftover walsender on the primary',
    {
      n1: report('n1', { lsn: END + 100 }),
      n2: from('n2', 5603, 'other'),
      n3: report('n3', { senders: [sender('n2', { replayLsn: END - 20 })] }),
    },
    { upstream: 'n3', lagBytes: 120 },
  ],
  [
    'in a cycle',
    {
      n1: report('n1', { lsn: END + 100 }),
      n2: from('n2', 5603, 'n3'),
      n3: from('n3', 5602, 'n2'),
    },
    { lagBytes: 100 },
  ],
  [
    'disconnected',
    { n2: report('n2', { receiver: null, lsn: END - 9 }) },
    { upstream: null, lagBytes: 9 },
  ],
  [
    'diverged',
    { n2: { ...report('n2', { receiver: null, lsn: END + 9 }), timeline: 7 } },
    { lagBytes: null },
  ],
  ['without a primary', { n1: null }, { lagBytes: null, lagSeconds: null }],
])('the lag of a standby that is %s', (_, change, expected) => {
  expect(build(change).members[1]?.replication).toMatchObject(expected);
});

test('keeps the candidate when the leader has published an LSN since the reports', () => {
  const cluster = view({ status: { ...view().status, optime: END + 50e6 } });
  expect(build({ snapshot: replica({ cluster }) }).failoverCandidate).toBe('n3');
});

test('shows Patroni members with what they report, and their lease from etcd', () => {
  const patroni = (name: string, file: string): Report =>
    parseReport({ scope: 'bench', name }, fixture(file));
  const status = build({
    n1: patroni('n1', 'primary-patroni.txt'),
    n2: patroni('n2', 'replica-patroni.txt'),
    leaseExpiresAt: NOW + 7000,
  });
  expect(status).toMatchObject({ state: 'healthy', leader: { leaseLeftMs: 7000 } });
  expect(status.members[1]).toMatchObject({
    state: 'streaming',
    stale: expect.stringContaining('Patroni does not report'),
    server: { inRecovery: true, connections: null },
    replication: { upstream: 'n1', syncState: 'async', sentLsn: null, lagBytes: 0 },
  });
});

test('dates hours of WAL with a bounded number of samples', () => {
  let times: WalTimes = [];
  for (let second = 1; second <= 10_000; second += 1)
    times = withSample(times, second, second * 1000);
  expect(times).toHaveLength(256);
  for (const seconds of [60, 3600, 9000])
    expect(ageBeyond(times, 10_000 - seconds, 10_000_000) / 1000 / seconds).toBeCloseTo(0.96, 1);
});

test.each([
  ['streams', true, 1, []],
  ['follows an archive alone', false, 0, []],
  [
    'has lost the remote cluster',
    false,
    1,
    ['n1: the standby leader is not streaming from the remote cluster'],
  ],
])('a standby leader that %s', (_what, streaming, hosts, problems) => {
  const remoteServers = [{ host: 'remote', port: 5432 }].slice(0, hosts);
  const { server, ...n1 } = report('n1', { inRecovery: true });
  const status = build({
    snapshot: replica({
      settings: settings({ standbyCluster: true, synchronousMode: 'off', remoteServers }),
    }),
    n1: { ...n1, role: 'standby_leader', server: server && { ...server, streaming } },
  });
  expect(status).toMatchObject({ state: problems.length > 0 ? 'degraded' : 'healthy', problems });
  expect(status.members.map(({ replication }) => replication?.lagBytes)).toEqual([undefined, 0, 0]);
});

test('reports a permanent logical slot that the primary lacks', () => {
  const base = replica();
  const logicalSlots = [{ name: 'orders', database: 'shop', plugin: 'pgoutput' }];
  const snapshot = { ...base, settings: { ...base.settings, useSlots: true, logicalSlots } };
  expect(build({ snapshot }).problems).toEqual(['n1: permanent logical slot orders is missing']);
});

test.each([
  ['primary', false],
  ['replica', true],
] as const)(
  'a %s without the leader key is healthy after one failed check: %s',
  (role, healthy) => {
    const health = {
      healthy: true,
      lastHealthCheck: null,
      failureCount: 1,
      responseTime: null,
      downSince: null,
    };
    const members = view()
      .members.filter(({ name }) => name === 'n3')
      .map((key) => ({
        name: key.name,
        key: { ...key, role },
        goneSince: null,
        health,
        report: null,
        reportedAt: NOW,
        failure: 'refused',
      }));
    expect(build({ members }).members[0]?.health.healthy).toBe(healthy);
  },
);

test.each([
  [{ degradation: 'slow-disk' }, true],
  [{ degradation: 'starved' }, false],
  [{ degradation: 'starved', gaveWay: 'starved' }, true],
] as const)('a standby with %j is a fault: %s', (sickness, isFault) => {
  const members = view().members.map((one) =>
    one.name === 'n2' ? { ...one, tenure: { version: '1', incarnation: null, ...sickness } } : one,
  );
  const { faults = [] } = build({ snapshot: replica({ cluster: { ...view(), members } }) });
  expect(faults.map(({ id, member }) => `${id} ${member}`)).toEqual(
    isFault ? ['failover.degraded-standby n2'] : [],
  );
});

test.each([
  ['starting', 'slow-disk', true],
  ['starting', 'takeover', false],
  ['running', 'slow-disk', false],
] as const)('a %s member that gave way for %s is degraded: %s', (state, gaveWay, isFault) => {
  const members = view().members.map((one) =>
    one.name === 'n2'
      ? { ...one, state, tenure: { version: '1', incarnation: null, gaveWay } }
      : one,
  );
  const { faults = [] } = build({ snapshot: replica({ cluster: { ...view(), members } }) });
  expect(faults.some(({ id }) => id === 'failover.degraded-standby')).toBe(isFault);
});
