/**
 * Kills a server whose promotion is pending when the leader key is released or lost, because the promotion could
 * complete at any later time (rule S1).
 */

import type { Memory } from '../model/memory.ts';
import type { Decision, JobState, Observation, PostgresFacts, Step } from '../model/model.ts';
import { decision, type Rule, runningJob, type Situation } from '../situation.ts';

type Resign = Extract<Step, { do: 'resign' }>;

const SOON_MS = 200;

export const promoting: readonly Rule[] = [promotionOver];

/** The very server that was told to promote may be there, and is not known to have done it. */
export function promotionPending(
  { postmaster, sql }: Pick<PostgresFacts, 'postmaster' | 'sql'>,
  asked: Memory['promotionAsked'],
): boolean {
  if (asked === null || postmaster.kind === 'none' || (sql.known && !sql.value.inRecovery))
    return false;
  if (postmaster.kind === 'unknown') return true;
  return postmaster.pid === asked.pid && postmaster.startTicks === asked.startTicks;
}

/** What is known of the local server, and of the work on it. */
export interface ServerKnown {
  readonly postgres: PostgresFacts | null;
  readonly job: JobState | null;
  /** When the look behind `postgres` began, monotonic ms. */
  readonly seenSince: number;
  readonly promotionAsked: Memory['promotionAsked'];
}

/** False only on proof: stopped, or in recovery with nothing under way that would change it (rule S1). */
export function mayTakeWrites({ postgres, job, seenSince, promotionAsked }: ServerKnown): boolean {
  const running = job !== null && job.outcome === null;
  const stopped = postgres?.postmaster.kind === 'none' && postgres.orphans === 0;
  // An operator's script may outlast the watchdog; after it the fence is asked again (simulator, w38s-633).
  if (running && stopped && seenSince > job.startedAt && awaitsScript(job)) return false;
  // A postmaster that has written its shutdown checkpoint never serves again, however long it archives.
  if (running && job.stage === 'key-released') return false;
  if (running && job.kind === 'promote') return true;
  if (running && job.role === 'primary') return true;
  if (postgres === null) return true;
  // What was seen before the last work ended says nothing of what it left running.
  if (job !== null && job.outcome !== null && seenSince <= job.outcome.endedAt) return true;
  if (stopped) return false;
  if (promotionPending(postgres, promotionAsked)) return true;
  return !(postgres.sql.known && postgres.sql.value.inRecovery);
}

/** The stages in which `pre_promote` and `before_stop` run. */
function awaitsScript({ kind, stage }: JobState): boolean {
  return kind === 'promote' ? stage === 'beginning' : kind === 'restart' && stage === 'before-stop';
}

/** The same of a server that is known to be a standby: one that says nothing may have done it long ago. */
export function mayStillPromote({ postgres, memory }: Observation): boolean {
  return postgres.sql.known && promotionPending(postgres, memory.promotionAsked);
}

/** Whoever has the beginning of a clean shutdown's checkpoint has every row before it. */
export function resignation({ postgres }: Observation): Resign {
  const { control } = postgres;
  const clean = control.known && control.value.state === 'shut down' ? control.value : null;
  return {
    do: 'resign',
    floorLsn: clean?.checkpointLsn ?? null,
    timeline: clean?.timeline ?? null,
    candidate: null,
  };
}

/**
 * Gives the key back: first everything of PostgreSQL has SIGKILL pending, backends that outlived their
 * postmaster included (protocol 0.5), and whoever starts the directory gets a standby (S8).
 */
export function endAndResign(
  resign: Resign = { do: 'resign', floorLsn: null, timeline: null, candidate: null },
): readonly Step[] {
  return [{ do: 'killEverything' }, { do: 'markStandby' }, resign];
}

/** Gives back the key of a standby, which goes on as one unless it may still become a primary. */
export function resignAsStandby(observation: Observation, resign?: Resign): readonly Step[] {
  const steps = endAndResign(resign);
  return mayStillPromote(observation) ? steps : [...unclaim(observation), ...steps.slice(-1)];
}

/** This node holds the key as it was won, and has never told PostgreSQL to take the timeline that came with it. */
export function wonUnasked(observation: Observation): boolean {
  return unclaim(observation).length > 0;
}

/**
 * The timeline that was reserved with the key, if PostgreSQL was never told to take it: a night of
 * promotions that pre_promote refuses would use up more numbers than a promotion can skip (S6).
 */
function unclaim({ name, cluster, postgres, memory }: Observation): readonly Step[] {
  const { leader, timelines } = cluster.known ? cluster.value : { leader: null, timelines: null };
  const [claim, member] = timelines?.claims.at(-1) ?? [0, ''];
  // One transaction wrote both: this claim is not an earlier one's, nor was it given back before.
  if (timelines === null || leader?.modRevision !== timelines.modRevision) return [];
  const timeline = postgres.sql.known ? postgres.sql.value.timeline : null;
  const unused = timeline !== null && claim > timeline && !memory.promotedHere.includes(claim);
  if (member !== name || !unused) return [];
  return [{ do: 'unclaim', modRevision: timelines.modRevision }];
}

/**
 * The authority for it has gone. One that says nothing is left to the deadline while nobody else leads,
 * as a former primary may be. In pause nothing is stopped but beside another leader.
 */
function promotionOver({ observation, cluster, ours, otherLeader }: Situation): Decision | null {
  if (ours || !promotionPending(observation.postgres, observation.memory.promotionAsked))
    return null;
  const { paused } = observation.settings;
  const { known } = observation.postgres.sql;
  if (
    runningJob(observation) !== null ||
    (otherLeader === null ? paused || !known : paused && !known)
  )
    return null;
  // A key of this node's earlier life is taken over, and the promotion with it.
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
