/** Finds the candidate that an operator named in the failover key (field D27). */
import type { ClusterView } from '../model/cluster.ts';

type Requests = Pick<ClusterView, 'failover' | 'members'>;

/**
 * The member that an operator named for a manual failover. The candidate of a switchover does not count: if the leader
 * was lost before it could step down, the race chooses the best member (field D27).
 */
export function requestedFailover({ failover }: Pick<ClusterView, 'failover'>): string | null {
  if (failover === null || failover.leader !== null || failover.scheduledAt !== null) return null;
  return failover.candidate;
}

/** A request that was written before this leader took the key is finished, whichever member it named. */
export function isRequestFinished(
  request: { readonly modRevision: number },
  leader: { readonly createRevision: number },
): boolean {
  return request.modRevision <= leader.createRevision;
}

/**
 * The candidate of a switchover from a Patroni leader. Patroni leaves no marker when it releases the leader key, so
 * only the request shows which member goes first.
 */
export function patroniSwitchoverCandidate({ failover, members }: Requests): string | null {
  const former = members.find(({ name }) => name === failover?.leader);
  return former?.tenure === null ? (failover?.candidate ?? null) : null;
}

/**
 * While the cluster is paused no other member is promoted, so Patroni's switchover candidate counts like that of a
 * manual failover. The old leader must have published its demotion, because no lease bounds its writes (rule S1).
 */
export function requestedInPause(cluster: Requests): string | null {
  const { failover, members } = cluster;
  const named = requestedFailover(cluster);
  if (named !== null || failover === null || failover.scheduledAt !== null) return named;
  const role = members.find(({ name }) => name === failover.leader)?.role ?? '';
  return ['demoted', 'replica'].includes(role) ? patroniSwitchoverCandidate(cluster) : null;
}
