/** Counts the votes for a takeover (rule S13). */
import type { ClusterView, SyncKey } from '../model/cluster.ts';
import type { Vote } from '../model/takeover.ts';
import { memberNamed } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { without } from '../sync/quorum.ts';

/** For votes that are not needed: a standby that is ahead of the winner has to be rewound. */
const LATE_VOTE_MS = 250;
/** For a better candidate, which may have failed since it voted. */
const BETTER_CANDIDATE_MS = 1000;

export type CastVote = Vote & { readonly lsn: number };

/** The votes against the present leader, complete or not. */
export function openVotes({ votes = [], leader }: ClusterView): readonly Vote[] {
  return votes.filter(({ leaderRevision }) => leaderRevision === leader?.modRevision);
}

/** A vote on another lease than the member key is from a daemon that has since been replaced. */
export function counts(vote: Vote, cluster: ClusterView): vote is CastVote {
  const { name, lsn, leaseId } = vote;
  if (lsn === null || leaseId === null || !isSynchronous(name, cluster)) return false;
  return memberNamed(cluster, name)?.leaseId === leaseId;
}

export type Tally = { readonly votes: readonly CastVote[] } | { readonly waitFor: string };

/**
 * Every acknowledged commit was confirmed by one of any quorum + 1 standbys of `/sync`. Once that
 * many have disconnected, the leader can acknowledge no other, and the highest LSN covers them all.
 * @param own the candidate, which is on the leader's timeline, with its present LSN
 * @param waitedMs since it found the leader unreachable
 */
export function tally(own: CastVote, cluster: ClusterView, sync: SyncKey, waitedMs: number): Tally {
  const cast = openVotes(cluster).filter((vote) => counts(vote, cluster));
  const votes = cast.filter(({ lsn }) => lsn <= own.lsn);
  const missing = without(
    sync.standbys,
    cast.map(({ name }) => name),
  );
  if (votes.length <= sync.quorum) {
    const reasons = [
      ...missing.map((name) => `${name} has not voted`),
      ...cast.filter((vote) => !votes.includes(vote)).map(({ name }) => `${name} is ahead`),
    ];
    return { waitFor: `${votes.length} of ${sync.quorum + 1} votes: ${reasons.join(', ')}` };
  }
  if (missing.length > 0 && waitedMs < LATE_VOTE_MS)
    return { waitFor: `${missing.join(', ')} may still vote` };
  const better = cast.find((vote) => vote.priority > 0 && ranksAbove(vote, own));
  if (better !== undefined && waitedMs < BETTER_CANDIDATE_MS)
    return { waitFor: `${better.name} is the preferred candidate` };
  return { votes };
}

function ranksAbove(one: CastVote, other: CastVote): boolean {
  const difference = one.lsn - other.lsn || one.priority - other.priority;
  return difference === 0 ? one.name < other.name : difference > 0;
}
