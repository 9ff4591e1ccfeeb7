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

interface LeaderLook {
  readonly now: number;
  readonly name: string;
  readonly cluster: Known<ClusterView>;
  readonly ttlMs?: number;
  readonly held?: boolean;
}

/** Revisions of the store before say nothing about this one: only who is elected from now on is a later leader. */
function toNewStore(before: Vacancy, { cluster }: LeaderLook): Vacancy {
  if (before.lastLeader === null || !cluster.known) return before;
  return { ...before, lastLeader: { ...before.lastLeader, modRevision: cluster.value.revision } };
}

/** @param replaced the store is another one than at the last look */
export function rememberLeader(earlier: Vacancy, cycle: LeaderLook, replaced: boolean): Vacancy {
  const before = replaced ? toNewStore(earlier, cycle) : earlier;
  const { now, name, cluster, ttlMs } = cycle;
  if (!cluster.known)
    return { lastLeader: before.lastLeader, leaderlessSince: before.leaderlessSince };
  const { leader, members, elected } = cluster.value;
  const last = before.lastLeader;
  if (leader !== null) {
    const led = ledBy(leader, members, last);
    // Its member key may be away: what it left of its election says as much (simulator, test-6582).
    const tenure = led.tenure || elected?.leaseId === leader.leaseId;
    // A lease keeps the ttl that it was granted with: once it is revoked, the store cannot tell (simulator, dec29-93609).
    const grantedMs = last?.leaseId === leader.leaseId ? (last.ttlMs ?? 0) : 0;
    const recordedMs = elected?.leaseId === leader.leaseId ? (elected.ttlMs ?? 0) : 0;
    const lasts = ttlMs !== undefined && { ttlMs: Math.max(ttlMs, grantedMs, recordedMs) };
    return {
      lastLeader: { ...led, tenure, ...lasts },
      leaderlessSince: null,
    };
  }
  // Its key came and went between two looks: this vacancy is another one (simulator, merged-112).
  const newer = elected !== null && elected.modRevision > (last?.modRevision ?? 0);
  if (newer && !ledSince(elected, cluster.value))
    return {
      lastLeader: {
        ...ledBy(elected, members, last),
        tenure: true,
        ...(elected.ttlMs && { ttlMs: elected.ttlMs }),
      },
      leaderlessSince: now,
    };
  const lastLeader = last ?? presumedLeader(name, members);
  // Until then nobody but an operator's choice could take the key (simulator, z8-0-4415, rk2-116).
  const isFree = before.held === true && cycle.held !== true;
  return { lastLeader, leaderlessSince: (isFree ? null : before.leaderlessSince) ?? now };
}

/**
 * Patroni leaves no word of its election, but one of its promotion: a timeline above every claim, which it
 * did not make. Whoever was elected before that has lost the key long ago, and is not to be waited for.
 */
export function ledSince({ name }: Elected, { history, timelines }: ClusterView): boolean {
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
  // A record that is gone for a moment says nothing about which daemon its member runs.
  const same = last?.name === name ? last : null;
  const tenure = record === undefined ? same?.tenure === true : record.tenure !== null;
  const paused = (record === undefined ? same?.paused === true : record.pause) && { paused: true };
  // While its primary stops, a record has no timeline.
  const timeline = (record?.role === 'primary' ? record.timeline : null) ?? same?.timeline;
  const unclaimed = !tenure && timeline !== undefined && { timeline };
  return { name, leaseId, tenure, modRevision, ...paused, ...unclaimed };
}

/**
 * An agent that has just begun has seen nobody lead. Whose record says that it is a primary, under a
 * lease that lives, may have led until its key was deleted by hand, and write on (rule S1).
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
 * The marker belongs to this vacancy only when nobody has led since: a Patroni that does leaves it there, and a backup of the
 * store brings it back.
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
  // This store does not know of the next election (simulator, b3-3-1162).
  if (observation.peers?.some(({ told }) => (told?.claimed ?? 0) > claimed)) return null;
  if (marker.timeline !== null && marker.timeline < (clusterTimeline(cluster.history) ?? 0))
    return null;
  const last = observation.memory.lastLeader;
  return last !== null && last.name !== marker.leader ? null : marker;
}
