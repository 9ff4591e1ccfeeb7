/** The bodies of the monitoring routes: pure functions of the cluster status. Null means unknown. */

import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';
import { totalMs } from '../../protocol/failover-record.ts';
import type { Parsed } from '../../protocol/parsed.ts';
import type { Pool, PoolerReport } from '../../protocol/poolers.ts';
import { isAnswering, isPrimaryHealthy, leaderStatusOf, standbysOf } from './members.ts';
import type * as schemas from './schemas.ts';

/** Unhealthy means that no healthy primary is known. */
export function overallHealth(status: ClusterStatus): Parsed<typeof schemas.overallHealth> {
  if (!isPrimaryHealthy(status)) return 'unhealthy';
  const settled = status.state === 'healthy' || status.state === 'failover_complete';
  return settled && status.members.every(({ health }) => health.healthy) ? 'healthy' : 'degraded';
}

function envelope(status: ClusterStatus): Parsed<typeof schemas.envelope> {
  const { scope, source, problems, collectedAt } = status;
  return { scope, source, problems, timestamp: collectedAt };
}

function identity({ name, health, stale }: MemberStatus): Parsed<typeof schemas.identity> {
  return { name, healthy: health.healthy, stale };
}

export function databaseHealth(status: ClusterStatus): Parsed<typeof schemas.databaseHealth> {
  const leader = leaderStatusOf(status);
  const master = leader && {
    ...identity(leader),
    in_recovery: leader.server?.inRecovery ?? null,
    master_time: leader.server?.time ?? null,
    wal_lsn: leader.server?.lsn ?? null,
  };
  const standbys = standbysOf(status);
  const replicas = standbys.map((member) => ({
    ...identity(member),
    in_recovery: member.server?.inRecovery ?? null,
    replica_time: member.server?.time ?? null,
    wal_replay_lsn: member.server?.inRecovery ? member.server.lsn : null,
  }));
  const replica = replicas[standbys.findIndex(isAnswering)] ?? replicas[0] ?? null;
  return {
    status: overallHealth(status),
    database: { type: 'postgresql', master, replica, replicas },
    ...envelope(status),
  };
}

export function replicationLag(status: ClusterStatus): Parsed<typeof schemas.replicationLag> {
  const leader = leaderStatusOf(status);
  return {
    primary: leader && { ...identity(leader), wal_lsn: leader.server?.lsn ?? null },
    replicas: standbysOf(status).map((member) => {
      const { replication, state } = member;
      return {
        ...identity(member),
        state,
        upstream: replication?.upstream ?? null,
        sync_state: replication?.syncState ?? null,
        sent_lsn: replication?.sentLsn ?? null,
        write_lsn: replication?.writeLsn ?? null,
        flush_lsn: replication?.flushLsn ?? null,
        replay_lsn: replication?.replayLsn ?? null,
        lag_bytes: replication?.lagBytes ?? null,
        lag_seconds: replication?.lagSeconds ?? null,
      };
    }),
    ...envelope(status),
  };
}

function pool(one: Pool): Parsed<typeof schemas.pool> {
  return {
    database: one.database,
    user: one.user,
    pool_mode: one.mode,
    paused: one.paused,
    cl_active: one.clientsActive,
    cl_waiting: one.clientsWaiting,
    sv_active: one.serversActive,
    sv_idle: one.serversIdle,
    maxwait: one.maxWaitSeconds,
  };
}

export function connections(
  status: ClusterStatus,
  poolers: readonly PoolerReport<readonly Pool[]>[] = [],
): Parsed<typeof schemas.connections> {
  return {
    nodes: status.members.map((member) => ({
      ...identity(member),
      role: member.role,
      used: member.server?.connections?.used ?? null,
      maximum: member.server?.connections?.max ?? null,
      by_state: member.server?.connections?.byState ?? null,
    })),
    ...(poolers.length > 0 && {
      poolers: poolers.map(({ address, result }) => ({
        address,
        error: result.known ? null : result.why,
        pools: result.known ? result.value.map(pool) : null,
      })),
    }),
    ...envelope(status),
  };
}

function node(member: MemberStatus): Parsed<typeof schemas.node> {
  const { name, host, port, role, state, timeline, health, stale } = member;
  return { name, host, port, role, state, timeline, ...health, stale };
}

export function failoverHealth(status: ClusterStatus): Parsed<typeof schemas.failoverHealth> {
  const leader = leaderStatusOf(status);
  return {
    status: overallHealth(status),
    state: status.state,
    primary: leader && node(leader),
    standbys: standbysOf(status).map((member) => ({
      ...node(member),
      promotionEligible: member.promotion?.eligible ?? false,
      reason: member.promotion?.eligible
        ? null
        : (member.promotion?.reason ?? 'its eligibility is unknown'),
      lagBytes: member.replication?.lagBytes ?? null,
    })),
    ...envelope(status),
  };
}

export function failoverStatus(status: ClusterStatus): Parsed<typeof schemas.failoverStatus> {
  const { paused, synchronousMode, failoverCandidate, etcd, failovers } = status;
  return {
    ...failoverHealth(status),
    paused,
    synchronousMode,
    failoverCandidate,
    etcd,
    lastFailover: failovers[0] ?? null,
  };
}

export function failoverHistory(
  status: ClusterStatus,
  { limit, kind }: { readonly limit?: number | undefined; readonly kind?: string | undefined },
): Parsed<typeof schemas.failoverHistory> {
  const matching = status.failovers.filter((record) => kind === undefined || record.kind === kind);
  return { history: matching.slice(0, limit), total: matching.length, ...envelope(status) };
}

export function failoverMetrics(status: ClusterStatus): Parsed<typeof schemas.failoverMetrics> {
  const { totals, state, etcd } = status;
  const standbys = standbysOf(status);
  const failovers = status.failovers.filter(({ kind }) => kind === 'failover');
  const measured = failovers.flatMap(({ phases }) => totalMs(phases) ?? []);
  const sumMs = measured.reduce((sum, ms) => sum + ms, 0);
  return {
    state,
    totalFailovers: etcd.lastReadAt === null ? null : totals.failovers,
    totalSwitchovers: etcd.lastReadAt === null ? null : totals.switchovers,
    totalRecoveries: totals.recoveries,
    healthCheckFailures: totals.healthCheckFailures,
    primaryHealthy: isPrimaryHealthy(status),
    healthyStandbys: standbys.filter(({ health }) => health.healthy).length,
    totalStandbys: standbys.length,
    lastFailoverAt: failovers[0]?.at ?? null,
    averageFailoverMs: measured.length === 0 ? null : Math.round(sumMs / measured.length),
    ...envelope(status),
  };
}
