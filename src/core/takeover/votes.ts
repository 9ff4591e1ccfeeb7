/** Counts the votes for a takeover (rule S13), and chooses among the members that cast them. */

import { supportsFastForward, type WalSource } from '../election/fast-forward.ts';
import { isSuspect, wasRecentlyDeposed } from '../election/last-choice.ts';
import { missingOn } from '../election/missing-software.ts';
import {
  bestContenders,
  type Contender,
  isSlow,
  whyPreferred,
  wouldCorrupt,
} from '../election/ranking.ts';
import { slotCopiesOf } from '../election/slot-copies.ts';
import type { ClusterView, SyncKey } from '../model/cluster.ts';
import { namesOf } from '../model/names.ts';
import { isPeer } from '../model/release.ts';
import type { Vote } from '../model/takeover.ts';
import { memberNamed, upstreamOf } from '../situation.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { without } from '../sync/quorum.ts';

/** How long to wait for votes that are not needed: a standby that is ahead of the winner has to be rewound. */
const LATE_VOTE_MS = 250;
/** How long to wait for a better candidate, which may have failed since it voted. */
const BETTER_CANDIDATE_MS = 1000;
/** The wait for a better candidate if it has to fast-forward, or if this member's promotion would be slow or corrupt data. */
const LONG_WAIT_MS = 5000;

export type CastVote = Vote & { readonly lsn: number };

/** The votes against the present leader, complete or not. */
export function openVotes({ votes = [], leader }: ClusterView): readonly Vote[] {
  return votes.filter(({ leaderRevision }) => leaderRevision === leader?.modRevision);
}

/** A vote on another lease than the member key is from a daemon that has since been replaced. */
export function isCast(vote: Vote, cluster: ClusterView): vote is CastVote {
  const { name, lsn, leaseId } = vote;
  return lsn !== null && leaseId !== null && memberNamed(cluster, name)?.leaseId === leaseId;
}

/** Enough standbys of `/sync` have begun to vote that the leader will acknowledge no further commit. */
export function hasQuorumOfVotes(cluster: ClusterView): boolean {
  const voters = openVotes(cluster).filter(({ name }) => isSynchronous(name, cluster));
  return cluster.sync !== null && voters.length > cluster.sync.quorum;
}

function castVotes(cluster: ClusterView): readonly CastVote[] {
  return openVotes(cluster).filter((vote) => isCast(vote, cluster));
}

export type Tally = { readonly votes: readonly CastVote[] } | { readonly waitFor: string };

/**
 * Every acknowledged commit was confirmed by one of any quorum + 1 standbys of `/sync`. Once that
 * many have disconnected, the leader can acknowledge no other, and the highest LSN covers them all.
 * @param own the candidate, which is on the leader's timeline, with its present LSN
 * @returns the votes that the transaction compares, the candidate's among them
 */
export function tally(own: CastVote, cluster: ClusterView, sync: SyncKey): Tally {
  const cast = castVotes(cluster).filter(({ name }) => isSynchronous(name, cluster));
  const votes = cast.filter(({ lsn }) => lsn <= own.lsn);
  if (votes.length > sync.quorum)
    return { votes: isSynchronous(own.name, cluster) ? votes : [...votes, own] };
  const reasons = [
    ...without(sync.standbys, namesOf(cast)).map((name) => `${name} has not voted`),
    ...cast.filter((vote) => !votes.includes(vote)).map(({ name }) => `${name} is ahead`),
  ];
  return {
    waitFor: `this member has the votes of ${votes.length} of the ${sync.quorum + 1} synchronous standbys that it needs: ${reasons.join(', ')}`,
  };
}

/**
 * Why the candidate leaves the takeover to others for now; null: it goes ahead.
 * @param own its vote as the others read it, so that all members arrive at the same order
 * @param waitedMs since enough standbys have voted
 */
export function whyYield(own: CastVote, cluster: ClusterView, waitedMs: number): string | null {
  const cast = castVotes(cluster);
  const isLastChoice = isSlow(own) || wouldCorrupt(contender(own, cluster));
  const missing = without(expectedVoters(cluster), namesOf(cast));
  const copies = slotCopiesOf(own.name, cluster);
  const patient = isLastChoice || missing.some((name) => slotCopiesOf(name, cluster) > copies);
  if (missing.length > 0 && waitedMs < (patient ? BETTER_CANDIDATE_MS : LATE_VOTE_MS))
    return `${missing.join(', ')} may still vote`;
  const candidates = cast.filter((vote) => vote.priority > 0 || vote.name === own.name);
  const [best] = bestContenders(candidates.map((vote) => contender(vote, cluster)));
  if (best === undefined || best.name === own.name) return null;
  const long = isLastChoice || cast.some(({ lsn }) => lsn > best.lsn);
  if (waitedMs >= (long ? LONG_WAIT_MS : BETTER_CANDIDATE_MS)) return null;
  return whyPreferred(best, contender(own, cluster));
}

/** The voter on the candidate's timeline that is furthest ahead of `lsn`; null: none is ahead. */
export function furthestVoter(
  lsn: number,
  timeline: number | null,
  cluster: ClusterView,
): WalSource | null {
  const leader = memberNamed(cluster, cluster.leader?.name ?? '');
  const forbidden = leader && upstreamOf(leader);
  const sources = castVotes(cluster).flatMap((vote): WalSource[] => {
    const member = memberNamed(cluster, vote.name);
    const upstream = member && upstreamOf(member);
    if (upstream === null || member?.timeline !== timeline || vote.lsn <= lsn) return [];
    if (!supportsFastForward(vote.name, cluster)) return [];
    // A wrong connect_address must not lead a voter back to the leader.
    if (upstream.host === forbidden?.host && upstream.port === forbidden.port) return [];
    return [{ upstream, lsn: vote.lsn, receiving: false }];
  });
  return sources.toSorted((a, b) => b.lsn - a.lsn)[0] ?? null;
}

function expectedVoters(cluster: ClusterView): readonly string[] {
  const others = cluster.members.filter(
    (member) => member.state === 'running' && member.role === 'replica' && isPeer(member),
  );
  const names = new Set([...(cluster.sync?.standbys ?? []), ...namesOf(others)]);
  return without([...names], [cluster.leader?.name ?? '']);
}

function contender({ name, lsn, replay, priority }: CastVote, cluster: ClusterView): Contender {
  const fastForwards = supportsFastForward(name, cluster);
  const [listed, slotCopies] = [isSynchronous(name, cluster), slotCopiesOf(name, cluster)];
  return {
    name,
    lsn,
    replay,
    priority,
    listed,
    fastForwards,
    slotCopies,
    missing: missingOn(name, cluster),
    suspect: isSuspect(name, cluster),
    deposed: wasRecentlyDeposed(name, cluster),
  };
}
