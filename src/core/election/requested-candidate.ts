/** Finds the candidate that an operator named in the failover key (contract 5.9a, 5.9c; field D27). */
import type { ClusterView } from '../model/cluster.ts';

type Requests = Pick<ClusterView, 'failover' | 'members'>;

/**
 * The member that an operator named for a failover. The candidate of a switchover does not count:
 * its leader went before it could hand over, so who is best is for the race to find (field D27).
 */
export function requestedFailover({ failover }: Pick<ClusterView, 'failover'>): string | null {
  if (failover === null || failover.leader !== null || failover.scheduledAt !== null) return null;
  return failover.candidate;
}

/** Written before this leader took the key: whoever was meant, that is how it ended. Only the key is left to be emptied. */
export function isOver(
  request: { readonly modRevision: number },
  leader: { readonly createRevision: number },
): boolean {
  return request.modRevision <= leader.createRevision;
}

/**
 * The candidate of a switchover from a Patroni, which leaves no marker when it releases the leader key, only the
 * request: by that the others know who is to come first.
 */
export function successor({ failover, members }: Requests): string | null {
  const former = members.find(({ name }) => name === failover?.leader);
  return former?.tenure === null ? (failover?.candidate ?? null) : null;
}

/**
 * In pause nobody else ever leads, so that candidate counts like one of a failover; but only on the word of the
 * former leader that it has stopped: in pause its writes are bounded by no lease (rule S1).
 */
export function requestedInPause(cluster: Requests): string | null {
  const { failover, members } = cluster;
  const named = requestedFailover(cluster);
  if (named !== null || failover === null || failover.scheduledAt !== null) return named;
  const role = members.find(({ name }) => name === failover.leader)?.role ?? '';
  return ['demoted', 'replica'].includes(role) ? successor(cluster) : null;
}
