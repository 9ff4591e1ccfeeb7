import { discardedText } from '../../src/base/discarded-text.ts';
import type { Action } from '../../src/protocol/actions.ts';
import type { ClusterStatus, MemberStatus } from '../../src/protocol/cluster-status.ts';
import { lossOf } from '../../src/protocol/failover-loss.ts';
import type { FailoverRecord } from '../../src/protocol/failover-record.ts';
import type { ClusterHealth, TrackedFinding, Verdict } from '../../src/protocol/health.ts';

export const NOW = '2026-01-01T12:00:00.000Z';

/** @param upstream null for a primary */
export function member(
  name: string,
  upstream: string | null,
  changes: Partial<MemberStatus> = {},
): MemberStatus {
  const lsns = { sentLsn: null, writeLsn: null, flushLsn: null, replayLsn: null };
  return {
    name,
    host: '127.0.0.1',
    port: 5432,
    apiUrl: null,
    tags: {},
    role: upstream === null ? 'primary' : 'replica',
    state: upstream === null ? 'running' : 'streaming',
    timeline: 2,
    stale: null,
    observedAt: NOW,
    pendingRestart: false,
    health: {
      healthy: true,
      lastHealthCheck: NOW,
      failureCount: 0,
      responseTime: 1,
      downSince: null,
    },
    server: null,
    replication:
      upstream === null
        ? null
        : { upstream, syncState: 'async', lagBytes: 2048, lagSeconds: 0.5, ...lsns },
    promotion: upstream === null ? null : { eligible: true, reason: null },
    job: null,
    decisions: [],
    ...changes,
  };
}

export const hoursAgo = (hours: number): string =>
  new Date(Date.parse(NOW) - hours * 3_600_000).toISOString();

export function finding(changes: Partial<TrackedFinding> = {}): TrackedFinding {
  return {
    id: 'slots.idle',
    severity: 'warning',
    member: 'a',
    since: hoursAgo(3),
    problem: 'Slot old has no consumer and retains 12 GB of WAL.',
    impact: 'The WAL disk fills up, and PostgreSQL stops.',
    remedy: [
      {
        text: 'If it is not needed, drop it on a',
        command: `psql -c "SELECT pg_drop_replication_slot('old')"`,
      },
    ],
    ...changes,
  };
}

export function verdict(changes: Partial<Verdict> = {}): Verdict {
  return {
    level: 'ok',
    headline: 'The cluster is healthy.',
    writes: 'work',
    copies: 2,
    commits: 'a accepts writes, and each commit is on 2 machines.',
    ...changes,
  };
}

/** Unless it is given, the verdict follows the level and the last finding. */
export function checked(changes: Partial<ClusterHealth> = {}): ClusterHealth {
  const summary = {
    survivesMachineLoss: true,
    resilience: 'Writes would continue after the loss of any one machine.',
    restorableUntil: NOW,
    restore:
      'A restore could bring back the WAL archived until 2026-01-01 12:00:00 UTC. The newest backup passed a test restore.',
  };
  const { level = 'ok', findings } = changes;
  const headline = findings?.at(-1)?.problem;
  return {
    level,
    verdict: verdict({ level, ...(headline && { headline }) }),
    checkedAt: NOW,
    summary,
    findings: [],
    maintenance: [],
    unchecked: [],
    ...changes,
  };
}

export function failover(changes: Partial<FailoverRecord> = {}): FailoverRecord {
  const record: FailoverRecord = {
    timeline: 2,
    kind: 'failover',
    from: 'b',
    to: 'a',
    at: hoursAgo(23),
    cause: 'takeover: PostgreSQL and the daemon of b do not answer',
    phases: ['detection', 'election', 'promotion'].map((name) => ({ name, ms: 500 })),
    bytesLost: 0,
    bytesLostExact: true,
    ...changes,
  };
  return { ...record, loss: lossOf(record) };
}

export function discardedOn(name: string): NonNullable<MemberStatus['discarded']>[number] {
  const found = {
    id: '1-3000060',
    at: NOW,
    source: 'a',
    commits: 3,
    complete: true,
    firstCommitAt: NOW,
    lastCommitAt: NOW,
    keptCommits: 3,
    keptUntil: NOW,
    problem: null,
  };
  return { ...found, text: discardedText(name, found) };
}

export function action(changes: Partial<Action> = {}): Action {
  return {
    kind: 'reinitialize',
    member: 'b',
    reportedBy: 'b',
    startedAt: NOW,
    endedAt: NOW,
    result: 'failed',
    text: 'b was not reinitialized, and runs on its former data: pg_basebackup failed.',
    ...changes,
  };
}

export const ROLLING = {
  kind: 'rolling-restart',
  title: 'Rolling restart',
  progress: 'Restarting b',
  membersDone: { done: 1, total: 3 },
  command: 'tenurectl restart --rolling orders',
  startedAt: NOW,
  running: true,
};

/** A cluster that `a` leads. */
export function status(
  members: MemberStatus[],
  changes: Partial<ClusterStatus> = {},
): ClusterStatus {
  return {
    scope: 'orders',
    source: 'a',
    collectedAt: NOW,
    state: 'healthy',
    problems: [],
    health: checked(),
    etcd: { reachable: true, lastReadAt: NOW },
    leader: { name: 'a', leaseLeftMs: 20_000 },
    ttlMs: 30_000,
    paused: false,
    synchronousMode: 'off',
    failoverCandidate: null,
    members,
    failovers: [],
    totals: { failovers: 0, switchovers: 0, recoveries: 0, healthCheckFailures: 0 },
    ...changes,
  };
}

/** States that a test cluster does not hold still in, with `text` wherever users' text can appear. */
export function troubled(text: string): ClusterStatus {
  const server: MemberStatus['server'] = {
    inRecovery: false,
    time: NOW,
    version: 170_000,
    lsn: '1A/3000060',
    connections: null,
    walDisk: null,
    slots: [
      { name: text, type: 'logical', active: false, retainedBytes: 3 * 1024 ** 3, lost: false },
      { name: 'old', type: 'physical', active: false, retainedBytes: null, lost: true },
    ],
    archive: {
      state: 'failing',
      pendingFiles: 12,
      lastArchivedWal: null,
      lastArchivedAt: null,
      lastFailedWal: '000000020000001A00000001',
    },
  };
  const job = { kind: 'clone', phase: 'pg_basebackup', startedAt: NOW, percent: 42 };
  const phases = [
    { name: 'election', ms: 500 },
    { name: 'promotion', ms: 1000 },
  ];
  return status(
    [
      member('a', null, { server, pendingRestart: true }),
      member(text, 'a', {
        tags: { [text]: { nested: text } },
        discarded: [discardedOn(text)],
        decisions: [{ at: NOW, rule: 'follow', why: text, level: 'error' }],
      }),
      member('b', text, { stale: 'its daemon does not answer', state: 'unknown' }),
      member('c', 'a', { state: 'creating replica', replication: null, job }),
      member('d', 'a', {
        state: 'stopped',
        replication: null,
        job: { ...job, kind: 'rewind', phase: 'pg_rewind', percent: null },
      }),
    ],
    {
      scope: text,
      state: 'degraded',
      problems: [text],
      health: checked({
        level: 'warning',
        maintenance: [text],
        findings: [finding({ member: text, problem: text, remedy: [{ text, command: text }] })],
      }),
      actions: [action({ text })],
      upgrade: { phase: 'switched', text },
      procedure: {
        kind: 'drain',
        title: text,
        progress: text,
        command: text,
        startedAt: '2026-01-01T11:55:00Z',
        running: false,
      },
      backup: {
        last: { label: '20260101-010000F', at: '2026-01-01T01:00:00Z' },
        verified: null,
        backupOverdue: false,
        verificationOverdue: false,
        backupError: null,
        verificationError: null,
        running: null,
        recovery: {
          checkedAt: NOW,
          windows: [
            {
              from: '2025-12-25T01:00:00Z',
              to: '2026-01-01T09:00:00Z',
              fromLsn: '0/100',
              toLsn: '1A/0',
            },
          ],
          restorable: false,
          faults: [
            { kind: 'wal-gap', text: 'the archive lacks WAL file 000000020000001A00000000' },
            {
              kind: 'damaged-backup',
              text: `backup 20260101-010000F, taken on ${text}, is damaged: invalid page checksums in base/5/16384`,
            },
          ],
        },
      },
      etcd: { reachable: false, lastReadAt: NOW },
      failovers: [
        failover({
          timeline: 2,
          kind: 'failover',
          from: text,
          to: 'a',
          cause: text,
          at: NOW,
          phases,
          bytesLost: 8192,
          bytesLostExact: false,
        }),
      ],
    },
  );
}
