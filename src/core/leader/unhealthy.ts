/**
 * Rules for a leader whose disk, PostgreSQL, job or required watchdog has failed: it releases the leader key only after
 * PostgreSQL can no longer accept writes (rules S1, F2; field D10, D67).
 */

import { failoverPossible } from '../election/successors.ts';
import { hungAfterMs, hungMs } from '../memory/unresponsive.ts';
import type { Decision, JobKind } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import {
  afterFailedPlan,
  decision,
  type Rule,
  runningJob,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { anotherCanBePromoted, whyPromotionHangs } from './failed-promotion.ts';
import { endAndResign, mayStillPromote } from './pending-promotion.ts';

/** A directory that cannot be read for this long will not be started from, ms. */
const UNREADABLE_MS = 5000;
/** Beyond primary_start_timeout, and since a job last made progress, ms. */
const STUCK_MS = 30_000;
/** Where that is 0, which is meant for crashes, the least time that a planned stop and start get, ms. */
const PLANNED_MS = 120_000;
const PLANNED: readonly (JobKind | undefined)[] = ['handover', 'restart', 'start'];
/** For what was sent SIGKILL to be gone, ms. */
const SOON_MS = 250;

/** Also for a daemon that was told to stop: on such a disk no stop comes to its end, and the key would stay. */
export const withoutDisk: readonly Rule[] = [diskHangs, unreadable];

export const unfit: readonly Rule[] = [hung, promotionHangs, stuck, unwatched];

function downMs({ observation }: Situation): number {
  const { primaryDownSince } = observation.memory;
  return primaryDownSince === null ? 0 : observation.now - primaryDownSince;
}

/** Time since the running job made progress, or since a planned one ended, ms. */
function jobIdleMs({ observation: { job, now } }: Situation): number {
  if (job?.outcome === null) return now - Math.max(job.startedAt, job.heardAt ?? job.startedAt);
  if (job === null || !PLANNED.includes(job.kind)) return Number.POSITIVE_INFINITY;
  return now - job.outcome.endedAt;
}

/** Nothing is written to a disk that does not answer, or to a directory that is not ours. */
function letOthersLead(
  s: Situation,
  rule: RuleId,
  why: string,
  disk: 'answers' | 'perhaps not' = 'perhaps not',
): Decision {
  return decision(
    s.observation,
    rule,
    `${why}; killing PostgreSQL and releasing the leader key`,
    disk === 'answers' || mayStillPromote(s.observation)
      ? endAndResign()
      : [
          { do: 'killEverything' },
          { do: 'resign', floorLsn: null, timeline: null, candidate: null },
        ],
    1000,
  );
}

/**
 * It runs, holds the key and serves nobody: ended before the key goes, as it may come back to life.
 * Where nobody else can lead it is ended as well, and started again in place.
 */
function hung(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  const { postmaster, silent } = observation.postgres;
  if (!ours || observation.settings.paused || postmaster.kind !== 'alive' || silent === undefined)
    return null;
  const silentMs = hungMs(observation.memory.silence, observation.now, observation.settings);
  if (silentMs === null) return null;
  const why = `PostgreSQL hangs: no response for ${Math.round(silentMs / 1000)} s (${silent})`;
  if (failoverPossible(cluster, observation.name, observation.settings))
    return letOthersLead(s, 'lead.hung', why, diskAnswers(s));
  return decision(
    observation,
    'lead.hung',
    `${why}; killing and restarting it because no other member can take over`,
    [{ do: 'killEverything' }],
    SOON_MS,
  );
}

function diskAnswers({ observation }: Situation): 'answers' | 'perhaps not' {
  const { diskPendingSince = observation.now } = observation.postgres;
  return observation.now - diskPendingSince < UNREADABLE_MS ? 'answers' : 'perhaps not';
}

function promotionHangs(s: Situation): Decision | null {
  const why =
    s.ours && !s.observation.settings.paused && !runsAsPrimary(s) ? whyPromotionHangs(s) : null;
  if (why === null || !anotherCanBePromoted(s)) return null;
  return letOthersLead(s, 'lead.promote-hangs', why, diskAnswers(s));
}

/** Queries are answered from memory, and nothing that is written is ever acknowledged (field D67). */
function diskHangs(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  if (!ours || observation.settings.paused || !runsAsPrimary(s)) return null;
  if (observation.postgres.diskPendingSince === undefined) return null;
  const silentMs = hungMs(observation.memory.diskSilence, observation.now, observation.settings);
  if (silentMs === null || !failoverPossible(cluster, observation.name, observation.settings))
    return null;
  const seconds = Math.round(silentMs / 1000);
  return letOthersLead(
    s,
    'lead.disk-hangs',
    `the data disk hangs: neither the daemon nor PostgreSQL could write to it for ${seconds} s`,
  );
}

function unreadable(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  const { dataDirectory, diskPendingSince, interrupted } = observation.postgres;
  if (!ours || observation.settings.paused || runsAsPrimary(s) || interrupted !== null) return null;
  if (dataDirectory.kind !== 'unreadable' && dataDirectory.kind !== 'foreign') return null;
  if (
    downMs(s) < UNREADABLE_MS ||
    !failoverPossible(cluster, observation.name, observation.settings)
  )
    return null;
  // A disk that is only busy is late now and then, above all below a server that stops, or recovers. A daemon that
  // leaves has asked for nothing but that stop, and it loses nothing if it comes to its end (F4).
  const late = dataDirectory.kind === 'unreadable' && dataDirectory.late === true;
  const mayServe = observation.postgres.ready === 'accepting' && runningJob(observation) === null;
  const patienceMs =
    observation.stopping || mayServe ? hungAfterMs(observation.settings) : UNREADABLE_MS;
  const advancedAt = Math.max(
    diskPendingSince ?? observation.now,
    runningJob(observation)?.heardAt ?? 0,
  );
  if (late && observation.now - advancedAt < patienceMs) return null;
  return letOthersLead(s, 'lead.unreadable', `data directory: ${dataDirectory.why}`);
}

/**
 * Nothing would reset this machine when all else fails, and the operator wants no primary without
 * that: a primary is stopped, a standby gives the key back (contract 5.10).
 */
function unwatched(s: Situation): Decision | null {
  const { observation, ours } = s;
  const { watchdogFailure: failure, postgres } = observation;
  if (!ours || observation.settings.paused || failure === null || runningJob(observation) !== null)
    return null;
  const standby = runsAsStandby(s) && !mayStillPromote(observation);
  const safe = standby || (postgres.postmaster.kind === 'none' && postgres.orphans === 0);
  return decision(
    observation,
    'lead.watchdog',
    `watchdog.mode is required, and ${failure}; ${safe ? 'releasing the leader key' : 'stopping PostgreSQL'}`,
    safe
      ? [{ do: 'resign', floorLsn: null, timeline: null, candidate: null }]
      : [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

function stuck(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  if (!ours || observation.settings.paused || runsAsPrimary(s)) return null;
  const job = runningJob(observation);
  const planned = PLANNED.includes(job?.kind) || afterFailedPlan(observation);
  const startMs = observation.settings.primaryStartTimeoutMs || (planned ? PLANNED_MS : 0);
  if (downMs(s) < startMs + STUCK_MS) return null;
  // A promotion may take as long as replay does, and any other job as long as it advances.
  if (job?.kind === 'promote' || jobIdleMs(s) < STUCK_MS) return null;
  if (!failoverPossible(cluster, observation.name, observation.settings)) return null;
  const what = job === null ? 'PostgreSQL has not recovered' : `${job.kind} makes no progress`;
  return letOthersLead(s, 'lead.stuck', `${what} (down for ${Math.round(downMs(s) / 1000)} s)`);
}
