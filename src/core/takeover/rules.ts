/** A standby's rules for replacing an unreachable leader before its lease expires (rule S13). */
import { wasRecentlyReset } from '../dcs-reset/restored.ts';
import { isExcludedByFailsafe } from '../election/failsafe-exclusion.ts';
import { failedFastForward, fastForward } from '../election/fast-forward.ts';
import { promotionObstacle } from '../election/own-obstacle.ts';
import { isWalUnverified } from '../memory/verified-wal.ts';
import { whyOutOfRace } from '../model/drain.ts';
import type { Decision, Observation, SqlFacts } from '../model/model.ts';
import { describePromotionObstacle } from '../model/promotion-obstacle.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { isLinkFault, isReported, type Unreachable, type Vote } from '../model/takeover.ts';
import { walPosition } from '../model/wal-position.ts';
import { isOurs } from '../replica/identity.ts';
import {
  decision,
  prePromoteBackoffMs,
  type Rule,
  runningJob,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { firstSlots } from '../slots/slots.ts';
import { beforePromotion } from '../sync/after-promotion.ts';
import { isSynchronous } from '../sync/eligibility.ts';
import { commitsComeFirst } from '../sync/streaming.ts';
import { confirmedLsn } from '../sync/unconfirmed-commits.ts';
import { nextTimeline, recordedTimeline } from '../timeline/reservations.ts';
import { takeoverObstacle } from './conditions.ts';
import { whyVoteIsHeldBack } from './damping.ts';
import {
  type CastVote,
  furthestVoter,
  hasQuorumOfVotes,
  isCast,
  openVotes,
  type Tally,
  tally,
  whyYield,
} from './votes.ts';

const RECHECK_MS = 250;
/** While enough votes are in and only a time limit keeps the candidate waiting. */
const YIELD_MS = 50;
/** PostgreSQL has no event for a standby that connects. */
const FIRST_STANDBY_MS = 10;

/**
 * While this member has an open vote, one of these always applies. They must therefore precede
 * every rule that can point PostgreSQL at an upstream.
 */
export const takeoverRules: readonly Rule[] = [
  withdrawVote,
  asVoter(vote),
  asVoter(fetchMissingWal),
  asVoter(acquire),
  asVoter(wait),
];

interface Voter extends Situation {
  readonly sql: SqlFacts;
  readonly leader: string;
  readonly leaderRevision: number;
}

const HOW_UNREACHABLE: Readonly<Record<Unreachable['how'], string>> = {
  refused: 'refuse connections',
  silent: 'do not answer',
  hung: 'do not answer within hang_timeout, although the machine accepts connections',
  starved: 'get too little processor time, and not because of their load',
  lossy: 'loses many packets',
  'large-packets': 'drops large packets',
  'slow-link': 'is very slow',
  'port-blocked': "blocks PostgreSQL's port",
};

/** @param unreachable absent: this member is outside `/sync` and goes by the votes of the others */
export function describeUnreachable(leader: string, unreachable: Unreachable | undefined): string {
  if (unreachable === undefined) return `the synchronous standbys cannot reach ${leader}`;
  const how = HOW_UNREACHABLE[unreachable.how];
  return isLinkFault(unreachable.how)
    ? `commits are held up because the network of ${leader} ${how}, while this standby's other links are sound`
    : `PostgreSQL and the daemon of ${leader} ${how}`;
}

/** A string says why this member does not vote. */
function voterOf(situation: Situation): Voter | string {
  const { observation, cluster, sql, otherLeader } = situation;
  const { unreachable, settings } = observation;
  const obstacle = takeoverObstacle(cluster, settings, observation.promise !== null);
  if (obstacle !== null) return obstacle;
  if (otherLeader === null || cluster.leader === null) return 'no other member is the leader';
  const { modRevision: leaderRevision } = cluster.leader;
  const listed = isSynchronous(observation.name, cluster);
  if (listed && unreachable?.leaderRevision !== leaderRevision)
    return 'the leader is no longer known to be unreachable';
  const heldBack = listed ? whyVoteIsHeldBack(situation) : null;
  if (heldBack !== null) return heldBack;
  // A vote from outside /sync does not count, but it offers this standby's WAL and its candidacy.
  if (!listed && !hasQuorumOfVotes(cluster)) return 'too few synchronous standbys have voted';
  if (sql === null || !runsAsStandby(situation) || !isOurs(observation.postgres, cluster))
    return 'PostgreSQL is not running as a standby';
  // After a restart, WAL that it has confirmed may not be replayed yet.
  if (sql.receiveLsn === null) return "the end of this standby's WAL is not known yet";
  // Its LSN would vouch for commits that it may have lost (rule S14).
  if (isWalUnverified(observation.memory)) return 'this standby has not caught up since it started';
  if (observation.request !== null || runningJob(observation) !== null)
    return 'another operation is in progress';
  if (wasRecentlyReset(observation.memory, observation.now, settings.ttlMs))
    return 'etcd was restored or replaced';
  return { ...situation, sql, leader: otherLeader.name, leaderRevision };
}

function asVoter(rule: (voter: Voter) => Decision | null): Rule {
  return (situation) => {
    const voter = voterOf(situation);
    return typeof voter === 'string' ? null : rule(voter);
  };
}

/** For a synchronous standby that cannot reach the leader and keeps following it; null: it is not in that state. */
export function whyNoVote(situation: Situation): string | null {
  const { observation, cluster, otherLeader } = situation;
  if (!isSynchronous(observation.name, cluster)) return null;
  const why = voterOf(situation);
  if (!observation.unreachable || otherLeader === null || typeof why !== 'string') return null;
  const waitsForLease =
    !isReported(observation.unreachable.how) && why !== whyVoteIsHeldBack(situation);
  const outcome = waitsForLease ? 'failover waits for its lease' : 'not voting for a takeover';
  return `${describeUnreachable(otherLeader.name, observation.unreachable)}; ${outcome} because ${why}`;
}

function ownVote({ cluster, observation }: Situation): Vote | undefined {
  return openVotes(cluster).find(({ name }) => name === observation.name);
}

/** The standby reconnects only in a later cycle, whose read shows whether the vote was used. */
function withdrawVote(situation: Situation): Decision | null {
  const why = ownVote(situation) && voterOf(situation);
  if (typeof why !== 'string') return null;
  const text = `withdrawing the vote for a takeover: ${why}`;
  return decision(situation.observation, 'takeover.withdraw', text, [{ do: 'withdrawVote' }], 0);
}

function vote(voter: Voter): Decision | null {
  const { observation, sql, leader, leaderRevision } = voter;
  const own = ownVote(voter);
  const cast = own !== undefined && own.lsn !== null && own.leaseId === observation.lease.leaseId;
  const disconnected = !sql.follows && sql.walReceiver === null;
  // Streaming from another voter confirms nothing to the leader, so the vote stays true.
  if (cast && (disconnected || observation.memory.fastForward !== undefined)) return null;
  const priority = whyNoCandidate(voter) === null ? observation.settings.tags.failoverPriority : 0;
  return decision(
    observation,
    'takeover.vote',
    `disconnecting from the leader to vote for a takeover: ${describeUnreachable(leader, observation.unreachable)}`,
    [{ do: 'vote', leaderRevision, priority }],
    0,
  );
}

function whyNoCandidate({ observation, cluster, sql, otherLeader }: Voter): string | null {
  const { settings, memory, name } = observation;
  if (staysOutOfRace(settings.tags))
    return `this member ${whyOutOfRace(cluster, name, settings.tags.raw)}`;
  if (observation.watchdogFailure !== null)
    return `watchdog.mode is required, and ${observation.watchdogFailure}`;
  if (isExcludedByFailsafe(name, { settings, cluster }))
    return '/failsafe does not list this member';
  if (
    prePromoteBackoffMs(observation) !== null ||
    memory.failures.some(({ kind }) => kind === 'promote')
  )
    return 'the last promotion of this member failed';
  const obstacle = promotionObstacle(observation);
  if (obstacle) return `this member ${describePromotionObstacle(obstacle)}`;
  // Only on the leader's timeline does a higher LSN imply that it has another standby's commits.
  const timeline = Math.max(recordedTimeline(cluster) ?? 0, otherLeader?.timeline ?? 0);
  if (sql.timeline !== timeline || memory.parted !== null)
    return "this member is not on the leader's timeline";
  return null;
}

/** This member's vote, or why it is no candidate. */
function ownCandidacy(voter: Voter): CastVote | string {
  const own = ownVote(voter);
  const counts = own && isCast(own, voter.cluster) && own.lsn <= (walPosition(voter.sql) ?? 0);
  return whyNoCandidate(voter) ?? (counts ? own : "this member's own vote does not count yet");
}

function waitedMs({ observation: { memory, unreachable, now } }: Voter): number {
  return now - (memory.votedSince ?? unreachable?.detectedAt ?? now);
}

/** This applies even if the candidate already has enough votes: a standby that is ahead would have to be rewound. */
function fetchMissingWal(voter: Voter): Decision | null {
  const { cluster, sql } = voter;
  const own = ownCandidacy(voter);
  if (typeof own === 'string' || !hasQuorumOfVotes(cluster)) return null;
  if (whyYield(own, cluster, waitedMs(voter)) !== null) return null;
  const source = furthestVoter(walPosition(sql) ?? 0, sql.timeline, cluster);
  return source && fastForward(voter, 'takeover.fast-forward', source);
}

function ownTally(voter: Voter): Tally {
  const { cluster, sql } = voter;
  const own = ownCandidacy(voter);
  if (typeof own === 'string') return { waitFor: own };
  if (cluster.sync === null) return { waitFor: 'etcd has no record of synchronous standbys' };
  const result = tally({ ...own, lsn: walPosition(sql) ?? 0 }, cluster, cluster.sync);
  if ('waitFor' in result) return result;
  const yields = whyYield(own, cluster, waitedMs(voter));
  return yields === null ? result : { waitFor: yields };
}

function acquire(voter: Voter): Decision | null {
  const { observation, cluster, sql, leader, leaderRevision } = voter;
  const result = ownTally(voter);
  // The transaction deletes the old leader's member key.
  const members = cluster.members.filter(({ name }) => name !== leader);
  const { sync, names } = beforePromotion({ ...voter, cluster: { ...cluster, members } }, true);
  if ('waitFor' in result || sync === null || cluster.config.kind !== 'valid') return null;
  const claim = nextTimeline(cluster, sql.timeline ?? 0);
  const ttlMs = Math.max(observation.settings.ttlMs, cluster.elected?.ttlMs ?? 0);
  const takeover = {
    from: leader,
    leaderRevision,
    configRevision: cluster.config.modRevision,
    votes: result.votes.map(({ name, modRevision }) => ({ name, modRevision })),
    // The record also keeps standbys away from the old primary, so it must outlast that one's lease.
    recordMs: Math.max(observation.settings.takeover?.windowMs ?? 0, 2 * ttlMs),
  };
  const voters = result.votes
    .map(({ name }) => name)
    .filter((name) => isSynchronous(name, cluster))
    .join(', ');
  return decision(
    observation,
    'takeover.acquire',
    `taking the leader key from ${leader} for timeline ${claim}: it can acknowledge no commit without ${voters}`,
    [
      { do: 'campaign', claim, sync, takeover },
      ...firstSlots(voter),
      ...names,
      { do: 'startJob', job: { kind: 'promote', claim } },
    ],
    RECHECK_MS,
  );
}

function wait(voter: Voter): Decision {
  const result = ownTally(voter);
  const why = 'waitFor' in result ? `; not taking the leader key: ${result.waitFor}` : '';
  const text = `voted for a takeover from ${voter.leader}${why}${failedFastForward(voter)}`;
  const soon = hasQuorumOfVotes(voter.cluster) && waitedMs(voter) < RECHECK_MS;
  return decision(voter.observation, 'takeover.wait', text, [], soon ? YIELD_MS : RECHECK_MS);
}

/** The longest wait of a new primary whose first commits need a change of `/sync`. */
export function firstStandbyMs({ settings, memory, now, postgres: { sql } }: Observation): number {
  const isNew =
    settings.takeover && commitsComeFirst(memory.streaming, settings.synchronousMode, now);
  const blocked =
    isNew &&
    sql.known &&
    sql.value.synchronousStandbyNames !== '' &&
    confirmedLsn(sql.value) === null;
  return blocked ? FIRST_STANDBY_MS : Number.POSITIVE_INFINITY;
}
