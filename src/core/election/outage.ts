/** Whether the cluster has lost its leader or has no primary, and why, as far as this member can tell. */

import { reportedHandover } from '../dcs-reset/overtaken-read.ts';
import type { ClusterView, Member, Observation, SqlFacts, Step } from '../model/model.ts';
import { memberNamed } from '../situation.ts';
import { describeUnreachable } from '../takeover/rules.ts';
import { primaryWithoutDaemon } from './live-primary.ts';
import { requestedFailover } from './requested-candidate.ts';

export interface LeaderLoss {
  readonly leader: string;
  readonly cause: string;
}

const FAILED: readonly string[] = ['crashed', 'start failed', 'restart failed', 'stop failed'];

/** Null: the leader key is held, or was released for a switchover or a clean shutdown. */
export function leaderLoss(observation: Observation, cluster: ClusterView): LeaderLoss | null {
  if (cluster.leader !== null || cluster.initialize.kind === 'bootstrapping') return null;
  const leader = observation.memory.lastLeader?.name ?? cluster.history?.at(-1)?.leader;
  if (leader === undefined) return null;
  const cause = causeOfLoss(observation, cluster, leader);
  return cause === null ? null : { leader, cause };
}

/** For the member that is about to take the leader key from an unreachable leader. */
export function takeoverLoss(
  { unreachable }: Observation,
  step: Step | undefined,
): LeaderLoss | null {
  if (step?.do !== 'campaign' || !step.takeover) return null;
  const { from } = step.takeover;
  return { leader: from, cause: `takeover: ${describeUnreachable(from, unreachable)}` };
}

function causeOfLoss(
  observation: Observation,
  cluster: ClusterView,
  leader: string,
): string | null {
  const member = memberNamed(cluster, leader);
  const handover = reportedHandover(observation, cluster);
  if (handover !== null) {
    if (requestedFailover(cluster) !== null) return `${leader} released the leader key on request`;
    if (handover.floorLsn !== null && !FAILED.includes(member?.state ?? '')) return null;
    return `${leader} released the leader key because it could not run a primary (see its log)`;
  }
  // Patroni leaves no marker: its switchover shows only in the request.
  if (member?.tenure === null && cluster.failover?.leader === leader) return null;
  const leaseLives = member !== null && member.leaseId === observation.memory.lastLeader?.leaseId;
  return leaseLives
    ? `the leader key of ${leader} was deleted`
    : `the lease of ${leader} expired (its host or daemon is down, or could not reach etcd)`;
}

/** Why there is no primary; null: there is one, or none is expected. */
export function whyNoPrimary(observation: Observation): string | null {
  const { cluster, postgres, settings, promise } = observation;
  const sql = postgres.sql.known ? postgres.sql.value : null;
  if (servesHere(observation)) return null;
  if (!cluster.known) {
    if (sql?.walReceiver?.status === 'streaming' || promise !== null) return null;
    return 'etcd is unreachable, so no leader can be elected, and this member is not connected to a primary';
  }
  const { leader, members, initialize } = cluster.value;
  if (leader !== null) return whyLeaderIsDown(observation, cluster.value, leader.name);
  const exists = initialize.kind === 'initialized' || postgres.dataDirectory.kind === 'cluster';
  if (!exists || initialize.kind === 'bootstrapping') return null;
  // In pause and in failsafe mode a primary runs without the leader key.
  if (promise !== null || (settings.paused && hasPrimaryInPause(sql, members))) return null;
  return leaderLoss(observation, cluster.value)?.cause ?? 'no member holds the leader key';
}

/** WAL from a standby is a sign of a primary only if that standby streams too. */
function hasPrimaryInPause(sql: SqlFacts | null, members: readonly Member[]): boolean {
  const disconnected = members.filter(({ replicationState }) => replicationState !== 'streaming');
  return members.some(isPrimary) || primaryWithoutDaemon(sql, { members: disconnected }) !== null;
}

/** A primary that refuses the daemon's login still serves others. */
function servesHere({
  postgres: { sql, ready, standbySignal },
  settings,
  lease,
}: Observation): boolean {
  if (settings.standbyCluster && lease.holdsLeaderKey) return sql.known || ready === 'accepting';
  return sql.known ? !sql.value.inRecovery : ready === 'accepting' && !standbySignal;
}

function whyLeaderIsDown(
  observation: Observation,
  cluster: ClusterView,
  leader: string,
): string | null {
  if (leader === observation.name) {
    const { sql } = observation.postgres;
    return `this member is the leader, but its PostgreSQL is ${sql.known ? 'not promoted yet' : `unavailable (${sql.why})`}`;
  }
  const member = memberNamed(cluster, leader);
  if (member === null) return `the leader key names ${leader}, which is not a member`;
  if (isPrimary(member)) return null;
  return `the leader ${leader} reports role ${member.role} and state ${member.state}`;
}

function isPrimary({ role, state }: Member): boolean {
  return ['primary', 'standby_leader'].includes(role) && state === 'running';
}
