/** Tracks the last leader, whose lease must be waited out, and how long the leader key has been free (rule S1). */
import { clusterTimeline } from '../model/history.ts';
import type { Memory } from '../model/memory.ts';
import type {
  ClusterView,
  Elected,
  Handover,
  Known,
  LeaderKey,
  Member,
  Observation,
} from '../model/model.ts';

type Vacancy = Pick<Memory, 'lastLeader' | 'leaderlessSince' | 'held'>;

interface LeaderObservation {
  readonly now: number;
  readonly name: string;
  readonly cluster: Known<ClusterView>;
  readonly ttlMs?: number;
  readonly held?: boolean;
}

/**
 * Revisions from before an etcd reset cannot be compared with new ones, so only elections from now on count as later.
 */
function afterEtcdReset(before: Vacancy, { cluster }: LeaderObservation): Vacancy {
  if (before.lastLeader === null || !cluster.known) return before;
  return { ...before, lastLeader: { ...before.lastLeader, modRevision: cluster.value.revision } };
}

/** @param replaced etcd was restored or replaced since the last cycle */
export function rememberLeader(
  earlier: Vacancy,
  cycle: LeaderObservation,
  replaced: boolean,
): Vacancy {
  const before = replaced ? afterEtcdReset(earlier, cycle) : earlier;
  const { now, name, cluster, ttlMs } = cycle;
  if (!cluster.known)
    return { lastLeader: before.lastLeader, leaderlessSince: before.leaderlessSince };
  const { leader, members, elected } = cluster.value;
  const last = before.lastLeader;
  if (leader !== null) {
    const led = ledBy(leader, members, last);
    // The leader's member key may be missing, but `tenure/elected` also shows that it runs Tenure.
    const tenure = led.tenure || elected?.leaseId === leader.leaseId;
    // A lease keeps the TTL that it was granted with, and etcd cannot report that once the lease is revoked.
    const grantedMs = last?.leaseId === leader.leaseId ? (last.ttlMs ?? 0) : 0;
    const recordedMs = elected?.leaseId === leader.leaseId ? (elected.ttlMs ?? 0) : 0;
    const lasts = ttlMs !== undefined && { ttlMs: Math.max(ttlMs, grantedMs, recordedMs) };
    return {
      lastLeader: { ...led, tenure, ...lasts },
      leaderlessSince: null,
    };
  }
  // A member acquired and lost the key between two cycles, so the key has only just become free.
  const newer = elected !== null && elected.modRevision > (last?.modRevision ?? 0);
  if (newer && !patroniLedSince(elected, cluster.value))
    return {
      lastLeader: {
        ...ledBy(elected, members, last),
        tenure: true,
        ...(elected.ttlMs && { ttlMs: elected.ttlMs }),
      },
      leaderlessSince: now,
    };
  const lastLeader = last ?? presumedLeader(name, members);
  // While the race was on hold, only an operator's candidate could acquire the key, so that time does not count.
  const holdEnded = before.held === true && cycle.held !== true;
  return { lastLeader, leaderlessSince: (holdEnded ? null : before.leaderlessSince) ?? now };
}

/**
 * Whether a Patroni member has led since the election in `tenure/elected`, whose winner then needs no waiting for.
 * Patroni does not write that key, but its promotion shows in `/history` as a timeline above every reservation.
 */
export function patroniLedSince({ name }: Elected, { history, timelines }: ClusterView): boolean {
  const leader = history?.at(-1)?.leader;
  const claimed = timelines?.claims.at(-1)?.[0] ?? 0;
  return leader !== undefined && leader !== name && (clusterTimeline(history) ?? 0) > claimed;
}

function ledBy(
  { name, leaseId, modRevision }: LeaderKey | Elected,
  members: readonly Member[],
  last: Memory['lastLeader'],
): NonNullable<Memory['lastLeader']> {
  const record = members.find((member) => member.name === name);
  // A briefly missing member key does not show whether the member runs Tenure or Patroni.
  const same = last?.name === name ? last : null;
  const tenure = record === undefined ? same?.tenure === true : record.tenure !== null;
  const paused = (record === undefined ? same?.paused === true : record.pause) && { paused: true };
  // The member key has no timeline while the primary stops.
  const timeline = (record?.role === 'primary' ? record.timeline : null) ?? same?.timeline;
  const unclaimed = !tenure && timeline !== undefined && { timeline };
  return { name, leaseId, tenure, modRevision, ...paused, ...unclaimed };
}

/**
 * A daemon that has just started has seen no leader. A member that publishes the role `primary` under a live lease may
 * have led until its key was deleted manually, and may still accept writes (rule S1).
 */
function presumedLeader(name: string, members: readonly Member[]): Memory['lastLeader'] {
  const [found] = members
    .filter((one) => one.name !== name && one.role === 'primary' && one.leaseId !== null)
    .sort((one, other) => (other.timeline ?? 0) - (one.timeline ?? 0));
  if (found === undefined) return null;
  const { name: who, leaseId, tenure } = found;
  return { name: who, leaseId, tenure: tenure !== null, modRevision: 0 };
}

/**
 * Returns `tenure/handover` only if no member has led since it was written. A Patroni leader leaves the key in place,
 * and an etcd backup can bring it back.
 */
export function validHandover({
  observation,
  cluster,
}: {
  readonly observation: {
    readonly memory: Pick<Memory, 'lastLeader'>;
    readonly peers?: Observation['peers'];
  };
  readonly cluster: ClusterView;
}): Handover | null {
  const marker = cluster.handover;
  if (marker === null) return null;
  const claimed = cluster.timelines?.claims.at(-1)?.[0] ?? Number.POSITIVE_INFINITY;
  // A peer has seen a later election that etcd has no record of.
  if (observation.peers?.some(({ told }) => (told?.claimed ?? 0) > claimed)) return null;
  if (marker.timeline !== null && marker.timeline < (clusterTimeline(cluster.history) ?? 0))
    return null;
  const last = observation.memory.lastLeader;
  return last !== null && last.name !== marker.leader ? null : marker;
}
