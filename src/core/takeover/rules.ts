/** A synchronous standby's rules for replacing an unreachable leader before its lease expires (rule S13). */
import { isNewStore } from '../dcs-reset/restored.ts';
import { isLeftOut } from '../election/failsafe-exclusion.ts';
import type { Decision, Observation, SqlFacts } from '../model/model.ts';
import { staysOutOfRace } from '../model/tags.ts';
import type { Unreachable, Vote } from '../model/takeover.ts';
import { walPosition } from '../model/wal-position.ts';
import { isOurs } from '../replica/identity.ts';
import {
  decision,
  type Rule,
  refusalMs,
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
import { counts, openVotes, type Tally, tally } from './votes.ts';

const RECHECK_MS = 250;
/** PostgreSQL has no event for a standby that connects. */
const FIRST_STANDBY_MS = 10;

/**
 * While this member has an open vote, one of these always applies. They must therefore precede
 * every rule that can point PostgreSQL at an upstream.
 */
export const takingOver: readonly Rule[] = [
  { id: 'takeover.withdraw', when: withdrawVote },
  { id: 'takeover.vote', when: asVoter(vote) },
  { id: 'takeover.acquire', when: asVoter(acquire) },
  { id: 'takeover.wait', when: asVoter(wait) },
];

interface Voter extends Situation {
  readonly sql: SqlFacts;
  readonly leader: string;
  readonly unreachable: Unreachable;
}

export function describeUnreachable(leader: string, { how }: Unreachable): string {
  return `PostgreSQL and the daemon of ${leader} ${how === 'refused' ? 'refuse connections' : 'do not answer'}`;
}

/** A string says why this member does not vote. */
function voterOf(s: Situation): Voter | string {
  const { seen, cluster, sql, otherLeader } = s;
  const { unreachable, settings } = seen;
  const obstacle = takeoverObstacle(cluster, settings, seen.promise !== null);
  if (obstacle !== null) return obstacle;
  if (!isSynchronous(seen.name, cluster)) return 'this member is not a synchronous standby';
  if (!otherLeader || !unreachable || unreachable.leaderRevision !== cluster.leader?.modRevision)
    return 'the leader is no longer known to be unreachable';
  if (sql === null || !runsAsStandby(s) || !isOurs(seen.postgres, cluster))
    return 'PostgreSQL is not running as a standby';
  // After a restart, WAL that it has confirmed may not be replayed yet.
  if (sql.receiveLsn === null) return "the end of this standby's WAL is not known yet";
  if (seen.request !== null || runningJob(seen) !== null) return 'another operation is in progress';
  if (isNewStore(seen.memory, seen.now, settings.ttlMs)) return 'etcd was restored or replaced';
  return { ...s, sql, leader: otherLeader.name, unreachable };
}

function asVoter(rule: (voter: Voter) => Decision | null): Rule['when'] {
  return (s) => {
    const voter = voterOf(s);
    return typeof voter === 'string' ? null : rule(voter);
  };
}

/** For a standby that cannot reach the leader and keeps following it; null: it is not in that state. */
export function whyNoVote(s: Situation): string | null {
  const { seen, otherLeader } = s;
  const why = voterOf(s);
  if (!seen.unreachable || otherLeader === null || typeof why !== 'string') return null;
  return `${describeUnreachable(otherLeader.name, seen.unreachable)}; failover waits for its lease because ${why}`;
}

function ownVote({ cluster, seen }: Situation): Vote | undefined {
  return openVotes(cluster).find(({ name }) => name === seen.name);
}

/** The standby reconnects only in a later cycle, whose read shows whether the vote was used. */
function withdrawVote(s: Situation): Decision | null {
  const why = ownVote(s) && voterOf(s);
  if (typeof why !== 'string') return null;
  const text = `withdrawing the vote for a takeover: ${why}`;
  return decision(s.seen, 'takeover.withdraw', text, [{ do: 'withdrawVote' }], 0);
}

function vote(voter: Voter): Decision | null {
  const { seen, sql, leader, unreachable } = voter;
  const own = ownVote(voter);
  const cast = own !== undefined && own.lsn !== null && own.leaseId === seen.lease.leaseId;
  if (cast && !sql.follows && sql.walReceiver === null) return null;
  const priority = whyNoCandidate(voter) === null ? seen.settings.tags.failoverPriority : 0;
  return decision(
    seen,
    'takeover.vote',
    `disconnecting from the leader to vote for a takeover: ${describeUnreachable(leader, unreachable)}`,
    [{ do: 'vote', leaderRevision: unreachable.leaderRevision, priority }],
    0,
  );
}

function whyNoCandidate({ seen, cluster, sql, otherLeader }: Voter): string | null {
  const { settings, memory, name } = seen;
  if (staysOutOfRace(settings.tags)) return 'the nofailover tag is set';
  if (seen.watchdogFailure !== null)
    return `watchdog.mode is required, and ${seen.watchdogFailure}`;
  if (isLeftOut(name, { settings, cluster })) return '/failsafe does not list this member';
  if (refusalMs(seen) !== null || memory.failures.some(({ kind }) => kind === 'promote'))
    return 'the last promotion of this member failed';
  // Only on the leader's timeline does a higher LSN imply that it has another standby's commits.
  const timeline = Math.max(recordedTimeline(cluster) ?? 0, otherLeader?.timeline ?? 0);
  if (sql.timeline !== timeline || memory.parted !== null)
    return "this member is not on the leader's timeline";
  return null;
}

function ownTally(voter: Voter): Tally {
  const { seen, cluster, sql, unreachable } = voter;
  const barred = whyNoCandidate(voter);
  if (barred !== null) return { waitFor: barred };
  const own = ownVote(voter);
  const lsn = walPosition(sql) ?? 0;
  if (own === undefined || !counts(own, cluster) || own.lsn > lsn || cluster.sync === null)
    return { waitFor: "this member's own vote does not count yet" };
  return tally({ ...own, lsn }, cluster, cluster.sync, seen.now - unreachable.detectedAt);
}

function acquire(voter: Voter): Decision | null {
  const { seen, cluster, sql, leader, unreachable } = voter;
  const result = ownTally(voter);
  // The transaction deletes the old leader's member key.
  const members = cluster.members.filter(({ name }) => name !== leader);
  const { sync, names } = beforePromotion({ ...voter, cluster: { ...cluster, members } });
  if ('waitFor' in result || sync === null || cluster.config.kind !== 'valid') return null;
  const claim = nextTimeline(cluster, sql.timeline ?? 0);
  const ttlMs = Math.max(seen.settings.ttlMs, cluster.elected?.ttlMs ?? 0);
  const takeover = {
    from: leader,
    leaderRevision: unreachable.leaderRevision,
    configRevision: cluster.config.modRevision,
    votes: result.votes.map(({ name, modRevision }) => ({ name, modRevision })),
    // The record also keeps standbys away from the old primary, so it must outlast that one's lease.
    recordMs: Math.max(seen.settings.takeover?.windowMs ?? 0, 2 * ttlMs),
  };
  const voters = result.votes.map(({ name }) => name).join(', ');
  return decision(
    seen,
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
  const text = `voted for a takeover from ${voter.leader}${why}`;
  return decision(voter.seen, 'takeover.wait', text, [], RECHECK_MS);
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
