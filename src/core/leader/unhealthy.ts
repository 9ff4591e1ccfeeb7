/**
 * Rules for a leader whose disk, PostgreSQL, job or required watchdog has failed: it releases the leader key only after
 * PostgreSQL can no longer accept writes (rules S1, F2; field D10, D67).
 */

import { whyPromotionHangs } from '../election/own-obstacle.ts';
import { failoverPossible } from '../election/successors.ts';
import { failedElectionsFactor } from '../memory/slow-cluster.ts';
import { hungAfterMs, hungMs } from '../memory/unresponsive.ts';
import { LOGIN_PROBE_MS } from '../model/broken-logins.ts';
import { DEGRADATION_SHARE, DEGRADATION_TEXTS } from '../model/degradation.ts';
import type { Decision, JobKind } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import { describeBrokenLogins, lastingBrokenLogins } from '../operations/broken-logins.ts';
import {
  decision,
  isDownAfterFailedJob,
  type Rule,
  runningJob,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { activeSync, isOwnSync } from '../sync/eligibility.ts';
import { anotherCanBePromoted } from './failed-promotion.ts';
import { killAndResign, mayStillPromote } from './pending-promotion.ts';
import { awaitsDisk } from './stalled-disks.ts';
import { failsBesideWorkingCandidate } from './working-logins.ts';

/** A data directory that cannot be read for this long is given up. */
const UNREADABLE_MS = 5000;
/** A leader is stuck this long after both primary_start_timeout and the last progress of its job. */
const STUCK_MS = 30_000;
/** The time for a planned stop and start if primary_start_timeout is 0, a value that is meant for crashes. */
const PLANNED_MS = 120_000;
const PLANNED: readonly (JobKind | undefined)[] = ['handover', 'restart', 'start'];
/** How soon to check that the killed processes are gone. */
const SOON_MS = 250;
/** Within this time a healthy candidate has tried a login, and the leader has tried its own once more. */
const CANDIDATE_LOGIN_MS = 2 * LOGIN_PROBE_MS;

/** These rules also apply during the daemon's shutdown: on such a disk a stop never finishes, and the key would stay. */
export const failedDiskRules: readonly Rule[] = [diskHangs, unreadable];

export const unhealthyLeaderRules: readonly Rule[] = [
  hung,
  admitsNobody,
  tooSlowToSwitchOver,
  promotionHangs,
  stuck,
  watchdogFailed,
];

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

/** standby.signal is not written to a disk that may hang or to a foreign directory, unless a promotion is pending. */
function killAndRelease(
  situation: Situation,
  rule: RuleId,
  why: string,
  disk: 'answers' | 'perhaps not' = 'perhaps not',
): Decision {
  return decision(
    situation.observation,
    rule,
    `${why}; killing PostgreSQL and releasing the leader key`,
    disk === 'answers' || mayStillPromote(situation.observation)
      ? killAndResign()
      : [
          { do: 'killEverything' },
          { do: 'resign', floorLsn: null, timeline: null, candidate: null },
        ],
    1000,
  );
}

/**
 * Kills a primary that runs but does not respond. It is killed before the key is released, because it may recover. If
 * no other member can lead, it is restarted in place, unless it is waiting for its disk.
 */
function hung(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { postmaster, silent } = observation.postgres;
  if (!ours || observation.settings.paused || postmaster.kind !== 'alive' || silent === undefined)
    return null;
  const silentMs = hungMs(observation.memory.silence, observation.now, observation.settings);
  if (silentMs === null || awaitsDisk(observation)) return null;
  const why = `PostgreSQL hangs: no response for ${Math.round(silentMs / 1000)} s (${silent})`;
  return failOver(situation, why) ?? restartInPlace(situation, why);
}

/** The same for a server that no client can log in to. One with damaged files keeps its sessions: it may not start again. */
function admitsNobody(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  const broken = ours ? lastingBrokenLogins(observation) : null;
  if (broken === null) return null;
  const why = `PostgreSQL is broken: ${describeBrokenLogins(broken)}`;
  if (failsBesideWorkingCandidate(observation)) return failOver(situation, why);
  const awaitsCandidate =
    broken.forMs < CANDIDATE_LOGIN_MS &&
    failoverPossible(cluster, observation.name, observation.settings);
  return broken.part === 'shared-memory' && !awaitsCandidate
    ? restartInPlace(situation, why)
    : null;
}

/**
 * The shutdown of a degraded primary can take minutes, in which clients are refused. Its synchronous standbys have every
 * acknowledged commit, so it need not finish. In asynchronous mode it must, because only the shutdown checkpoint shows that.
 */
function tooSlowToSwitchOver(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  const { job, settings, memory, name, now } = observation;
  if (!ours || settings.paused || job?.degradation === undefined) return null;
  if (job.outcome !== null && (job.outcome.notBegun || memory.answeredSince)) return null;
  const sync = activeSync({ settings, cluster });
  if (sync === null || !isOwnSync(sync, name) || !failoverPossible(cluster, name, settings))
    return null;
  if (job.outcome === null && now - job.startedAt < DEGRADATION_SHARE * hungAfterMs(settings))
    return null;
  const why = `this member ${DEGRADATION_TEXTS[job.degradation]}, and its switchover has not finished in ${Math.round((now - job.startedAt) / 1000)} s`;
  return killAndRelease(situation, 'lead.degraded', why);
}

function failOver(situation: Situation, why: string): Decision | null {
  const { observation, cluster } = situation;
  if (!failoverPossible(cluster, observation.name, observation.settings)) return null;
  return killAndRelease(situation, 'lead.hung', why, diskAnswers(situation));
}

function restartInPlace({ observation }: Situation, why: string): Decision {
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

function promotionHangs(situation: Situation): Decision | null {
  const why =
    situation.ours && !situation.observation.settings.paused && !runsAsPrimary(situation)
      ? whyPromotionHangs(situation.observation)
      : null;
  if (why === null || !anotherCanBePromoted(situation)) return null;
  return killAndRelease(situation, 'lead.promote-hangs', why, diskAnswers(situation));
}

/** With a hung disk, the primary still answers queries from memory but no write ever completes (field D67). */
function diskHangs(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  if (!ours || observation.settings.paused || !runsAsPrimary(situation)) return null;
  if (observation.postgres.diskPendingSince === undefined || awaitsDisk(observation)) return null;
  const silentMs = hungMs(observation.memory.diskSilence, observation.now, observation.settings);
  if (silentMs === null || !failoverPossible(cluster, observation.name, observation.settings))
    return null;
  const seconds = Math.round(silentMs / 1000);
  return killAndRelease(
    situation,
    'lead.disk-hangs',
    `the data disk hangs: neither the daemon nor PostgreSQL could write to it for ${seconds} s`,
  );
}

function unreadable(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  const { dataDirectory, diskPendingSince, interrupted } = observation.postgres;
  if (!ours || observation.settings.paused || runsAsPrimary(situation) || interrupted !== null)
    return null;
  if (dataDirectory.kind !== 'unreadable' && dataDirectory.kind !== 'foreign') return null;
  if (
    downMs(situation) < UNREADABLE_MS ||
    !failoverPossible(cluster, observation.name, observation.settings)
  )
    return null;
  // A busy disk is sometimes slow. The wait is longer for a server that runs, and for a daemon that is shutting down,
  // because a stop that finishes loses nothing (rule F4).
  const late = dataDirectory.kind === 'unreadable' && dataDirectory.late === true;
  const patient = observation.stopping || observation.postgres.postmaster.kind === 'alive';
  const patienceMs =
    (patient ? hungAfterMs(observation.settings) : UNREADABLE_MS) *
    failedElectionsFactor(observation.memory);
  const advancedAt = Math.max(
    diskPendingSince ?? observation.now,
    runningJob(observation)?.heardAt ?? 0,
  );
  if (late && (observation.now - advancedAt < patienceMs || awaitsDisk(observation))) return null;
  return killAndRelease(situation, 'lead.unreadable', `data directory: ${dataDirectory.why}`);
}

/**
 * `watchdog.mode: required` allows no primary without a working watchdog. A primary is stopped, and the leader key is
 * released once PostgreSQL is stopped or a standby.
 */
function watchdogFailed(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const { watchdogFailure: failure, postgres } = observation;
  if (!ours || observation.settings.paused || failure === null || runningJob(observation) !== null)
    return null;
  const standby = runsAsStandby(situation) && !mayStillPromote(observation);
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

function stuck(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  if (!ours || observation.settings.paused || runsAsPrimary(situation)) return null;
  const job = runningJob(observation);
  // A daemon that has lost its session cannot log in either. `admitsNobody` decides whether a failover would help.
  if (job === null && observation.postgres.brokenLogins) return null;
  const planned = PLANNED.includes(job?.kind) || isDownAfterFailedJob(observation);
  const startMs = observation.settings.primaryStartTimeoutMs || (planned ? PLANNED_MS : 0);
  if (downMs(situation) < startMs + STUCK_MS) return null;
  // A promotion may take as long as replay does, and any other job as long as it advances.
  if (job?.kind === 'promote' || jobIdleMs(situation) < STUCK_MS) return null;
  if (!failoverPossible(cluster, observation.name, observation.settings)) return null;
  const what = job === null ? 'PostgreSQL has not recovered' : `${job.kind} makes no progress`;
  return killAndRelease(
    situation,
    'lead.stuck',
    `${what} (down for ${Math.round(downMs(situation) / 1000)} s)`,
  );
}
