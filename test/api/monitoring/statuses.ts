/** Cluster statuses for tests: n1 leads, n2 and n3 stream from it. */
import type {
  ClusterStatus,
  MemberStatus,
  ServerStatus,
} from '../../../src/protocol/cluster-status.ts';
import type { FailoverRecord } from '../../../src/protocol/failover-record.ts';

export const AT = '2026-07-01T12:00:00.000Z';

const SERVER: ServerStatus = {
  inRecovery: false,
  time: AT,
  version: 150_008,
  lsn: '0/40',
  connections: { used: 7, max: 100, byState: { active: 2, idle: 5 } },
  slots: [{ name: 'n2', type: 'physical', active: true, retainedBytes: 4096, lost: false }],
  archive: {
    state: 'failing',
    pendingFiles: 3,
    lastArchivedWal: null,
    lastArchivedAt: null,
    lastFailedWal: null,
  },
  walDisk: { freeBytes: 600, totalBytes: 1000 },
};

export function leader(): MemberStatus {
  return {
    name: 'n1',
    host: '127.0.0.1',
    port: 5432,
    apiUrl: null,
    tags: {},
    role: 'primary',
    state: 'running',
    timeline: 4,
    stale: null,
    observedAt: AT,
    pendingRestart: false,
    health: {
      healthy: true,
      lastHealthCheck: AT,
      failureCount: 0,
      responseTime: 4,
      downSince: null,
    },
    server: SERVER,
    replication: null,
    promotion: null,
    job: null,
    decisions: [],
  };
}

export function standby(name: string, upstream: string | null = 'n1'): MemberStatus {
  return {
    ...leader(),
    name,
    role: 'replica',
    state: 'streaming',
    server: { ...SERVER, inRecovery: true, lsn: '0/10' },
    replication: {
      upstream,
      syncState: 'sync',
      sentLsn: '0/38',
      writeLsn: '0/30',
      flushLsn: '0/20',
      replayLsn: '0/10',
      lagBytes: 48,
      lagSeconds: 0.25,
    },
    promotion: { eligible: true, reason: name === 'n2' ? null : 'n2 is ahead' },
  };
}

export function down(member: MemberStatus): MemberStatus {
  return {
    ...member,
    state: 'unknown',
    stale: 'connection refused',
    server: null,
    replication: null,
    health: {
      healthy: false,
      lastHealthCheck: AT,
      failureCount: 3,
      responseTime: null,
      downSince: AT,
    },
    promotion: member.promotion && { eligible: false, reason: 'does not answer' },
  };
}

function record(timeline: number, kind: FailoverRecord['kind'], ms: number): FailoverRecord {
  const phases = [
    { name: 'lease expiry', ms: 90 },
    { name: 'election', ms: 10 },
    { name: 'promotion', ms },
  ];
  return {
    timeline,
    kind,
    from: 'n2',
    to: 'n1',
    cause: null,
    at: AT,
    phases,
    bytesLost: 0,
    bytesLostExact: true,
  };
}

export function clusterStatus(changes: Partial<ClusterStatus> = {}): ClusterStatus {
  return {
    scope: 'demo',
    source: 'n1',
    collectedAt: AT,
    state: 'healthy',
    problems: [],
    etcd: { reachable: true, lastReadAt: AT },
    leader: { name: 'n1', leaseLeftMs: 9000 },
    ttlMs: 10_000,
    paused: false,
    synchronousMode: 'off',
    failoverCandidate: 'n2',
    members: [leader(), standby('n2'), standby('n3')],
    failovers: [
      record(4, 'switchover', 50),
      record(3, 'failover', 200),
      record(2, 'failover', 400),
    ],
    totals: { failovers: 2, switchovers: 1, recoveries: 3, healthCheckFailures: 9 },
    ...changes,
  };
}
