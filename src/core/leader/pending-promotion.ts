/**
 * Kills a server whose promotion is pending when the leader key is released or lost, because the promotion could
 * complete at any later time (rule S1).
 */

import { isWalUnverified } from '../memory/verified-wal.ts';
import type { Memory } from '../model/memory.ts';
import type { Decision, JobState, Observation, PostgresFacts, Step } from '../model/model.ts';
import { decision, type Rule, runningJob, type Situation } from '../situation.ts';

type Resign = Extract<Step, { do: 'resign' }>;

const SOON_MS = 200;

export const pendingPromotionRules: readonly Rule[] = [killPendingPromotion];

/** Whether the postmaster that was asked to promote may still be running, and is not known to have left recovery. */
export function promotionPending(
  { postmaster, sql }: Pick<PostgresFacts, 'postmaster' | 'sql'>,
  asked: Memory['promotionAsked'],
): boolean {
  if (asked === null || postmaster.kind === 'none' || (sql.known && !sql.value.inRecovery))
    return false;
  if (postmaster.kind === 'unknown') return true;
  return postmaster.pid === asked.pid && postmaster.startTicks === asked.startTicks;
}

/** What is known about the local PostgreSQL and its job. */
export interface LocalServerState {
  readonly postgres: PostgresFacts | null;
  readonly job: JobState | null;
  /** When the observation in `postgres` began, in monotonic ms. */
  readonly seenSince: number;
  readonly promotionAsked: Memory['promotionAsked'];
}

/** False only if PostgreSQL is known to be stopped, or in recovery with nothing under way to change that (rule S1). */
export function mayTakeWrites({
  postgres,
  job,
  seenSince,
  promotionAsked,
}: LocalServerState): boolean {
  const running = job !== null && job.outcome === null;
  const stopped = postgres?.postmaster.kind === 'none' && postgres.orphans === 0;
  // An operator's script may outlast the watchdog timeout, and the fence is checked again after it
  // (test/sim/found/watchdog-during-pre-promote.json).
  if (running && stopped && seenSince > job.startedAt && awaitsScript(job)) return false;
  // A postmaster that has written its shutdown checkpoint never serves again, however long it archives.
  if (running && job.stage === 'key-released') return false;
  if (running && job.kind === 'promote') return true;
  if (running && job.role === 'primary') return true;
  if (postgres === null) return true;
  // An observation from before the last job ended does not show what that job left running.
  if (job !== null && job.outcome !== null && seenSince <= job.outcome.endedAt) return true;
  if (stopped) return false;
  if (promotionPending(postgres, promotionAsked)) return true;
  return !(postgres.sql.known && postgres.sql.value.inRecovery);
}

/** The stages in which `pre_promote` and `before_stop` run. */
function awaitsScript({ kind, stage }: JobState): boolean {
  return kind === 'promote' ? stage === 'beginning' : kind === 'restart' && stage === 'before-stop';
}

/** A promotion is pending on a server that answers as a standby. One that does not answer may already be a primary. */
export function mayStillPromote({ postgres, memory }: Observation): boolean {
  return postgres.sql.known && promotionPending(postgres, memory.promotionAsked);
}

/** The step that releases the key. After a clean shutdown it carries the checkpoint's LSN, which follows every commit. */
export function resignation({ postgres, memory, settings }: Observation): Resign {
  const { control } = postgres;
  // That LSN overrides /sync, so it must not come from what may be an older snapshot (rule S14).
  const counts = settings.synchronousMode === 'off' || !isWalUnverified(memory);
  const clean =
    counts && control.known && control.value.state === 'shut down' ? control.value : null;
  return {
    do: 'resign',
    floorLsn: clean?.checkpointLsn ?? null,
    timeline: clean?.timeline ?? null,
    candidate: null,
  };
}

/**
 * Releases the leader key. First every PostgreSQL process is sent SIGKILL, including orphaned backends, and
 * standby.signal is written so that any later start gives a standby (rule S8).
 */
export function killAndResign(
  resign: Resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null },
): readonly Step[] {
  return [{ do: 'killEverything' }, { do: 'markStandby' }, resign];
}

/** Releases the leader key of a standby. The standby keeps running unless a promotion is pending. */
export function resignAsStandby(observation: Observation, resign?: Resign): readonly Step[] {
  const steps = killAndResign(resign);
  return mayStillPromote(observation) ? steps : [...unclaim(observation), ...steps.slice(-1)];
}

/** This member holds the key from its election, and has never asked PostgreSQL to promote to the reserved timeline. */
export function wonButNeverPromoted(observation: Observation): boolean {
  return unclaim(observation).length > 0;
}

/**
 * Removes the timeline reservation if PostgreSQL was never asked to promote. Otherwise a night of promotions that
 * `pre_promote` refuses would use up more timeline numbers than a promotion can skip (rule S6).
 */
function unclaim({ name, cluster, postgres, memory }: Observation): readonly Step[] {
  const { leader, timelines } = cluster.known ? cluster.value : { leader: null, timelines: null };
  const [claim, member] = timelines?.claims.at(-1) ?? [0, ''];
  // Equal revisions show that the reservation was written with this leader key and has not been removed since.
  if (timelines === null || leader?.modRevision !== timelines.modRevision) return [];
  const timeline = postgres.sql.known ? postgres.sql.value.timeline : null;
  const unused = timeline !== null && claim > timeline && !memory.promotedHere.includes(claim);
  if (member !== name || !unused) return [];
  return [{ do: 'unclaim', modRevision: timelines.modRevision }];
}

/**
 * Kills a server whose promotion is pending after the leader key was lost. While there is no other leader, a server
 * that does not answer is left to the fence, like any old primary. During a pause, only a server that answers is
 * killed, and only if another member leads.
 */
function killPendingPromotion({
  observation,
  cluster,
  ours,
  otherLeader,
}: Situation): Decision | null {
  if (ours || !promotionPending(observation.postgres, observation.memory.promotionAsked))
    return null;
  const { paused } = observation.settings;
  const { known } = observation.postgres.sql;
  if (
    runningJob(observation) !== null ||
    (otherLeader === null ? paused || !known : paused && !known)
  )
    return null;
  // A key from a previous run of this daemon is moved to the new lease, and the promotion continues.
  const { leader } = cluster;
  const former = leader?.leaseId ?? null;
  const own = leader?.name === observation.name && former !== null;
  if (own && [...observation.memory.formerLeaseIds, observation.lease.leaseId].includes(former))
    return null;
  return decision(
    observation,
    'promotion.over',
    'killing PostgreSQL: lost the leader key while a promotion was pending',
    [
      { do: 'killEverything' },
      { do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } },
    ],
    SOON_MS,
  );
}
