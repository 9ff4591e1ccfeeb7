/** Derives the state and role that a member publishes in its key, in health checks and to operators. */

import type { Memory } from './memory.ts';
import type { JobState, MemberRole, MemberState, PostgresFacts } from './model.ts';

export interface MemberFacts {
  /** Null before PostgreSQL is first observed. */
  readonly postgres: PostgresFacts | null;
  /** When that observation began. */
  readonly observedAt?: number;
  /** The latest job, whether or not it has ended. */
  readonly job: JobState | null;
  /** Null before the first HA cycle. */
  readonly memory: Pick<Memory, 'failures' | 'lastRole'> | null;
  /** The postmaster has exited since `postgres` was observed. */
  readonly gone: boolean;
  /** Fencing stopped the server, and it has not answered since. */
  readonly fenced?: boolean;
  /** In a pause an operator may stop PostgreSQL, and nothing starts it again. */
  readonly paused?: boolean;
  readonly holdsLeaderKey: boolean;
  readonly standbyCluster?: boolean;
}

/** Returns the job if it is still running, and otherwise null. */
export function unfinished(job: JobState | null): JobState | null {
  return job !== null && job.outcome === null ? job : null;
}

/** A job is stopping PostgreSQL or is about to, so earlier observations of it are outdated. */
export function isEnding(job: JobState | null): boolean {
  return isStopping(job) || isRestarting(job) || unfinished(job)?.kind === 'reinitialize';
}

function isStopping(latest: JobState | null): boolean {
  const job = unfinished(latest);
  // These begin with a checkpoint, during which clients are still served.
  const planned = job?.kind === 'handover' || job?.cause === 'cluster demotion';
  return planned ? job?.stoppingSince !== undefined : job?.kind === 'stop';
}

/** True once the stop begins. During the checkpoint before it, PostgreSQL still serves clients. */
function isRestarting(latest: JobState | null): boolean {
  const job = unfinished(latest);
  return job?.kind === 'restart' && job.stoppingSince !== undefined;
}

/**
 * The state of a server that is missing without a known reason. An observation from before the end of a job does not
 * show what that job has done, as when a switchover has stopped the server or a start has brought it back.
 */
function whenMissing(job: JobState | null, observedAt = Number.POSITIVE_INFINITY): MemberState {
  if (!job?.outcome?.ok || job.outcome.endedAt <= observedAt) return 'crashed';
  if (job.kind === 'stop' || job.kind === 'handover') return 'stopped';
  return job.kind === 'start' || job.kind === 'restart' ? 'starting' : 'crashed';
}

export function memberState({
  postgres,
  observedAt,
  job: latest,
  memory,
  gone,
  fenced,
  paused,
}: MemberFacts): MemberState {
  const job = unfinished(latest);
  if (job?.kind === 'bootstrap') return 'initializing new cluster';
  if (job?.kind === 'clone') return 'creating replica';
  if (job?.kind === 'reinitialize')
    return job.stage === 'stopping' ? 'stopping' : 'creating replica';
  if (isRestarting(latest)) return 'restarting';
  if (job?.kind === 'start') return 'starting';
  if (isStopping(latest)) return 'stopping';
  if (postgres === null) return 'stopped';
  const lastRole = memory?.lastRole ?? null;
  if (postgres.postmaster.kind === 'none') {
    const last = memory?.failures.at(-1)?.kind;
    if (last === 'start' || postgres.damagedFiles !== undefined) return 'start failed';
    if (last === 'restart') return 'restart failed';
    const planned = fenced || ['stop', 'handover', 'reinitialize'].includes(latest?.kind ?? '');
    return lastRole !== null && !planned && !paused ? whenMissing(latest, observedAt) : 'stopped';
  }
  if (gone) return fenced ? 'stopping' : whenMissing(latest, observedAt);
  // While the disk is slow to respond, it is unknown whether a server runs, so other members must not rely on one.
  const known = postgres.postmaster.kind === 'alive' || postgres.sql.known || lastRole !== null;
  return postgres.ready === 'rejecting' || !known ? 'starting' : 'running';
}

export function memberRole(facts: MemberFacts): MemberRole {
  const role = serverRole(facts);
  return role === 'replica' && facts.standbyCluster && facts.holdsLeaderKey
    ? 'standby_leader'
    : role;
}

function serverRole({ postgres, job, memory, holdsLeaderKey }: MemberFacts): MemberRole {
  if (postgres === null) return 'uninitialized';
  if (postgres.sql.known) return postgres.sql.value.inRecovery ? 'replica' : 'primary';
  // A restart keeps the role, as in Patroni.
  if (isRestarting(job)) return job?.role === 'primary' ? 'primary' : 'replica';
  const { kind } = postgres.dataDirectory;
  if (kind === 'absent' || kind === 'empty' || postgres.interrupted !== null)
    return 'uninitialized';
  const lastRole = memory?.lastRole ?? null;
  if (postgres.standbySignal) return lastRole === 'primary' ? 'demoted' : 'replica';
  if (postgres.postmaster.kind === 'none') return holdsLeaderKey ? 'primary' : 'demoted';
  return lastRole ?? 'replica';
}
