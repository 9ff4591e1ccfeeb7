/** Remembers failed jobs, for backoff and for the choice of the next step. */

import type { Memory } from '../model/memory.ts';
import type { CycleObservation } from './cycle.ts';
import { failedElectionsFactor } from './slow-cluster.ts';

/** Enough failures to reach the longest backoff. */
const FAILURES_KEPT = 10;

const COUNTED: readonly string[] = [
  'bootstrap',
  'clone',
  'reinitialize',
  'rewind',
  'start',
  'restart',
  'promote',
];

/** A member may try again this long after its last failed promotion. */
const PROMOTION_FORGOTTEN_MS = 30_000;

export const PROMOTION_TRIES = 3;
/** A failed promotion is not tried again once clients have waited this long for the winner, ms. */
const PROMOTION_RETRY_MS = 2000;

/** Returns the failure for which this member leaves the leader key to others; null if it may try a promotion. */
export function failedPromotion({ failures }: Pick<Memory, 'failures'>): {
  readonly why: string;
  readonly at: number;
  readonly attempts: number;
} | null {
  const failed = failures.filter(({ kind }) => kind === 'promote');
  const [last, attempts] = [failed.at(-1), failed.length];
  if (last === undefined || (attempts < PROMOTION_TRIES && !last.final)) return null;
  const times = attempts === 1 ? '' : ` ${attempts} times, last`;
  return { why: `promotion failed${times}: ${last.why}`, at: last.at, attempts };
}

export function withFailure(
  failures: Memory['failures'],
  failure: Memory['failures'][number],
): Memory['failures'] {
  return [...failures, failure].slice(-FAILURES_KEPT);
}

export function stopRefusedSince(before: Memory, { ended }: CycleObservation): number | null {
  if (ended === null) return before.stopRefusedSince;
  const stops = ended.kind === 'stop' || ended.kind === 'handover';
  if (!stops || !ended.outcome?.notBegun) return null;
  return before.stopRefusedSince ?? ended.outcome.endedAt;
}

export function failedHandover(
  before: Memory,
  { ended }: CycleObservation,
): Memory['failedHandover'] {
  if (ended?.kind !== 'handover' || ended.request === undefined) return before.failedHandover;
  if (ended.outcome?.ok !== false) return null;
  return { request: ended.request, why: ended.outcome.why };
}

export function failedAt(before: Memory, { ended }: CycleObservation): Memory['failedAt'] {
  if (ended?.outcome?.ok !== false) return before.failedAt;
  return { ...before.failedAt, [ended.kind]: ended.outcome.endedAt };
}

export function promotionRefused(
  before: Memory,
  { ended }: CycleObservation,
): Memory['promotionRefused'] {
  if (ended?.kind !== 'promote' || ended.outcome === null) return before.promotionRefused;
  if (ended.outcome.refused) return ended.outcome.endedAt;
  return ended.outcome.ok ? null : before.promotionRefused;
}

/** The job ended before the observation began, so any answer came after the job. */
export function answeredSince(before: Memory, { postgres, job, ended }: CycleObservation): boolean {
  if (job === null || job.outcome === null) return false;
  return postgres.sql.known || (ended === null && before.answeredSince);
}

/**
 * Drops failed rewinds and clones when the leader changes, so that they do not delay a copy from the new leader. The
 * last failed clone stays: one failure causes no backoff, but has the data compared before a start.
 */
export function underNextLeader(failed: Memory['failures']): Memory['failures'] {
  const clone = failed.findLast(({ kind }) => kind === 'clone');
  return failed.filter((one) => one === clone || !['rewind', 'clone'].includes(one.kind));
}

export function failures(
  before: Memory,
  cycle: CycleObservation,
  healthy: boolean,
): Memory['failures'] {
  const known = failedJobs(before, cycle, healthy);
  const last = known.findLast(({ kind }) => kind === 'promote');
  if (last === undefined) return known;
  const { postgres, ended } = cycle;
  const succeeded = ended?.kind === 'promote' && ended.outcome?.ok === true;
  if (succeeded || (postgres.sql.known && !postgres.sql.value.inRecovery))
    return known.filter(({ kind }) => kind !== 'promote');
  if (last.final || !isTooLateToRetry(before, cycle)) return known;
  return known.map((one) => (one === last ? { ...one, final: true } : one));
}

function isTooLateToRetry(
  before: Memory,
  { now, job, ended, lease, postgres }: CycleObservation,
): boolean {
  const limitMs = PROMOTION_RETRY_MS * failedElectionsFactor(before);
  if (ended?.kind === 'promote' && now - ended.startedAt >= limitMs) return true;
  if (!lease.holdsLeaderKey || job?.outcome === null) return false;
  const waitedMs = now - (before.primaryDownSince ?? now);
  return postgres.postmaster.kind === 'none' || waitedMs >= limitMs;
}

function failedJobs(before: Memory, cycle: CycleObservation, healthy: boolean): Memory['failures'] {
  const { now, ended, job } = cycle;
  const failed = ended?.outcome?.ok === false && ended.outcome.fenced !== true;
  // A restart whose stop failed has tried no start.
  const stopFailed = ended?.kind === 'restart' && ended.stage === 'stopping';
  if (failed && !stopFailed && COUNTED.includes(ended.kind)) {
    const { endedAt: at, why, notBegun } = ended.outcome;
    const failure = { kind: ended.kind, at, why, ...(notBegun ? { notBegun } : {}) };
    return withFailure(before.failures, failure);
  }
  if (ended?.outcome?.ok === true && ['clone', 'reinitialize'].includes(ended.kind)) return [];
  if (before.failures.length === 0) return before.failures;
  // Failed promotions must expire: without a leader no standby streams, and the cluster would stay without one.
  const last = before.failures.findLast(({ kind }) => kind === 'promote')?.at ?? now;
  const tries = job?.kind === 'promote' && job.outcome === null;
  const over = !tries && (now - last >= PROMOTION_FORGOTTEN_MS || isAnotherElection(cycle));
  // Other failures are cleared once the server is healthy. A failed promotion is not, as it leaves a healthy standby.
  return before.failures.filter(({ kind }) => (kind === 'promote' ? !over : !healthy));
}

/**
 * The election that this member sat out is over: the winner is a primary, or an operator has requested a switchover to
 * this member. In the next election, the others may wait for this member.
 */
function isAnotherElection({ cluster, name: own }: CycleObservation): boolean {
  if (!cluster.known) return false;
  const { leader, members, failover } = cluster.value;
  if (leader === null || leader.name === own) return false;
  const isPrimary = members.some(({ name, role }) => name === leader.name && role === 'primary');
  return isPrimary || failover?.candidate === own;
}
