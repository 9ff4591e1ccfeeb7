/** Rules for the member that the leader key names (rules S1, S2, F4; field D6, D69). */

import { resolveOwnRestoredKey } from '../dcs-reset/restored.ts';
import {
  failoverPossible,
  mayBeOutranked,
  rankedFailoverCandidates,
} from '../election/successors.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Memory } from '../model/memory.ts';
import type { ClusterView, Decision, Observation, Step, SyncKey } from '../model/model.ts';
import { rejoinBackoffMs } from '../model/timing.ts';
import {
  decision,
  isDownAfterFailedJob,
  prePromoteBackoffMs,
  type Rule,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
  stopHangs,
} from '../situation.ts';
import { firstSlots } from '../slots/slots.ts';
import { freeTimeline } from '../standby-cluster/promotion.ts';
import { beforePromotion } from '../sync/after-promotion.ts';
import { activeSync, isOwnSync } from '../sync/eligibility.ts';
import { waitsFor, watchMs } from '../sync/synchronous.ts';
import { fateOf } from '../sync/unconfirmed-commits.ts';
import { nextTimeline } from '../timeline/reservations.ts';
import { CRASH_WINDOW_MS, leavesAfterCrashes, recentCrashes } from './crashes.ts';
import { promoteFailed } from './failed-promotion.ts';
import { primaryWithoutLease } from './foreign-lease.ts';
import { killAndResign, resignAsStandby, resignation } from './pending-promotion.ts';
import {
  compareBeforePromotion,
  killOrphansBeforeComparison,
  restartInPlace,
  restartUnopenedStandby,
  startThenPromote,
} from './restart.ts';
import { historyIsBehind, upkeep } from './upkeep.ts';

const SOON_MS = 200;

export const leaderRules: readonly Rule[] = [
  resolveOwnRestoredKey,
  moveLeaderKey,
  foreignLease,
  unproven,
  unconfirmed,
  steady,
  promotionRefused,
  promoteFailed,
  (situation) => compareBeforePromotion(situation, promote),
  promote,
  giveUp,
  crashLoop,
  failOverToSyncStandby,
  pauseBetweenStarts,
  killOrphansBeforeComparison,
  restartInPlace,
  restartUnopenedStandby,
  startThenPromote,
  ({ observation, ours }) => (ours ? waitForServer(observation) : null),
];

/**
 * Moves the leader key to the current lease if a previous run of this daemon acquired it (rule S8). The key of a
 * Patroni that managed this primary is moved too, once its lease is no longer renewed.
 */
export function moveLeaderKey(situation: Situation): Decision | null {
  const { observation, cluster, ours } = situation;
  const leader = cluster.leader;
  if (
    leader === null ||
    leader.name !== observation.name ||
    ours ||
    observation.lease.leaseId === null
  )
    return null;
  const former =
    (leader.leaseId !== null &&
      observation.memory.formerLeaseIds.includes(leader.leaseId) &&
      !mayBeMachineCopy(observation)) ||
    (runsAsPrimary(situation) && !wonByTenure(cluster) && isLeaseAbandoned(observation));
  if (!former && leader.leaseId !== observation.lease.leaseId) return null;
  return decision(
    observation,
    'lead.take-over',
    'taking over the leader key that a previous run or attempt of this member acquired',
    [{ do: 'takeOver', leaseId: leader.leaseId, modRevision: leader.modRevision }],
    0,
  );
}

/**
 * A healthy leader renews before half of its lease has passed, so after a reboot a fresh lease may mean that this
 * machine is a copy of one that still runs.
 */
function mayBeMachineCopy({ memory, settings, vanishedLeaseMs: left }: Observation): boolean {
  return memory.rebooted && !(left.known && left.value <= settings.ttlMs / 2);
}

/**
 * Only Tenure records its election. Its primary may accept writes until the very end of the lease, even when it is cut
 * off from etcd (field D3).
 */
export function wonByTenure({ leader, elected }: ClusterView): boolean {
  return leader !== null && elected?.leaseId === leader.leaseId;
}

/** Patroni renews its lease every loop_wait, or retry_timeout later. */
function isLeaseAbandoned({ vanishedLeaseMs: left, settings }: Observation): boolean {
  const { ttlMs, loopWaitMs, retryTimeoutMs } = settings;
  return left.known && left.value <= ttlMs - loopWaitMs - retryTimeoutMs;
}

/** The leader key has this member's name but an unknown lease, perhaps that of a second daemon (field D3). */
export function foreignLease({ observation, cluster, ours }: Situation): Decision | null {
  if (cluster.leader === null || cluster.leader.name !== observation.name || ours) return null;
  return decision(
    observation,
    'lead.foreign-lease',
    'the leader key names this member but has an unknown lease; waiting for it to expire (check for a second daemon with this name)',
    primaryWithoutLease(observation),
    SOON_MS,
  );
}

/** Holding the key is not enough: the rules that follow need a confirmed lease renewal (rule S1; field D6). */
function unproven({ observation, ours, mayWrite }: Situation): Decision | null {
  if (!ours || mayWrite) return null;
  return decision(
    observation,
    'lead.unproven',
    'waiting for a lease renewal: too little confirmed time is left to act as the leader',
    [],
    SOON_MS,
  );
}

/** Reports what the failover did to the commits that no synchronous standby had confirmed (field D38; promise P2). */
function unconfirmed(situation: Situation): Decision | null {
  const { observation, ours, cluster, sql } = situation;
  const found = cluster.unconfirmed;
  if (
    found === null ||
    !ours ||
    !runsAsPrimary(situation) ||
    sql === null ||
    observation.settings.paused
  )
    return null;
  const { timeline } = sql;
  if (timeline === null || found.timeline === timeline || historyIsBehind(situation, timeline))
    return null;
  const left = cluster.history?.find(({ timeline }) => timeline === found.timeline);
  const fate = fateOf(found, left?.switchLsn ?? null, formatLsn(found.lsn));
  return decision(
    observation,
    'lead.unconfirmed',
    fate,
    [{ do: 'tellUnconfirmed', fate }],
    SOON_MS,
  );
}

function steady(situation: Situation): Decision | null {
  const { observation, ours, sql } = situation;
  if (!ours || !runsAsPrimary(situation) || sql === null) return null;
  const waiting = waitsFor(situation);
  return decision(
    observation,
    'lead.steady',
    `no action. I am (${observation.name}), the leader with the lock${waiting === null ? '' : `; ${waiting}`}`,
    upkeep(situation),
    watchMs(situation, waiting),
  );
}

/** `pre_promote` refused the promotion, so the leader key is released for another member. */
function promotionRefused(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  if (!ours || !runsAsStandby(situation) || prePromoteBackoffMs(observation) === null) return null;
  return decision(
    observation,
    'lead.pre-promote',
    `pre_promote did not allow the promotion (${observation.job?.outcome?.why ?? ''}); releasing the leader key`,
    resignAsStandby(observation),
    1000,
  );
}

export function promote(situation: Situation): Decision | null {
  const { observation, ours, cluster, sql } = situation;
  if (!ours || !runsAsStandby(situation) || sql === null || observation.settings.standbyCluster)
    return null;
  const own = sql.timeline ?? 0;
  const { sync, names } = beforePromotion(situation);
  const written = sync === null ? [] : [{ do: 'writeSync', ...sync } as const];
  const prepared = [...written, ...firstSlots(situation), ...names];
  const failure = observation.memory.failures.findLast(({ kind }) => kind === 'promote');
  const retry = failure === undefined ? '' : `; the last attempt failed: ${failure.why}`;
  const claim =
    cluster.timelines?.claims.findLast(([, member]) => member === observation.name)?.[0] ?? 0;
  const newest = cluster.timelines?.claims.at(-1)?.[0] ?? 0;
  if (claim <= own || claim !== newest || observation.memory.promotedHere.includes(claim)) {
    const next = freeTimeline(situation, own, nextTimeline(cluster, own));
    return decision(
      observation,
      'lead.promote',
      `reserving timeline ${next}${retry}`,
      [
        { do: 'claim', claim: next },
        ...prepared,
        { do: 'startJob', job: { kind: 'promote', claim: next } },
      ],
      SOON_MS,
    );
  }
  return decision(
    observation,
    'lead.promote',
    `promoting: this member holds the leader key and has reserved timeline ${claim}${retry}`,
    [...prepared, { do: 'startJob', job: { kind: 'promote', claim } }],
    SOON_MS,
  );
}

/** Releases the leader key if PostgreSQL fails to start, or stays down for longer than `primary_start_timeout`. */
export function giveUp(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  if (
    !ours ||
    runsAsPrimary(situation) ||
    runsAsStandby(situation) ||
    !failoverPossible(cluster, observation.name, observation.settings)
  )
    return null;
  const since = observation.memory.primaryDownSince;
  const down = since === null ? 0 : observation.now - since;
  // A start that found an operator's postmaster already there has not failed. That postmaster gets the full timeout.
  const found = observation.postgres.postmaster.kind !== 'none';
  const failed = failedStarts(observation).filter(({ notBegun }) => !(notBegun && found)).length;
  if (perhapsServes(observation, failed > 0)) return null;
  const hasTime = observation.settings.primaryStartTimeoutMs > 0;
  // In the cycle that detects a crash, the downtime is still 0.
  const atOnce = !hasTime && observation.memory.crashes.at(-1) === since;
  if (failed === 0 && !atOnce && down <= observation.settings.primaryStartTimeoutMs) return null;
  if (failed === 0 && hasTime && (since === null || isShutDown(observation))) return null;
  // After a failed switchover or restart, starting again comes first because it loses nothing (rule F4).
  if (failed === 0 && isDownAfterFailedJob(observation)) return null;
  const why =
    failed > 0
      ? `starting PostgreSQL failed: ${observation.memory.failures.at(-1)?.why ?? ''}`
      : `PostgreSQL has been down for ${Math.round(down)} ms, primary_start_timeout is ${observation.settings.primaryStartTimeoutMs} ms`;
  return decision(
    observation,
    'lead.give-up',
    `${why}; releasing the leader key`,
    observation.postgres.postmaster.kind === 'none'
      ? killAndResign(resignation(observation))
      : [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

/**
 * After a clean shutdown a start is tried even if the timeout has passed. It needs no recovery, and a standby that was
 * away lacks the last WAL (test/sim/found/start-timeout-over-before-a-start.json).
 */
function isShutDown({ postgres: { postmaster, control } }: Observation): boolean {
  return postmaster.kind === 'none' && control.known && control.value.state === 'shut down';
}

/**
 * A server that refuses the daemon ("password authentication failed", "too many clients") still serves others, and the
 * next leader may refuse it too. A server that does not answer is left to `lead.hung` and `lead.stuck`.
 */
function perhapsServes({ postgres }: Observation, startFailed: boolean): boolean {
  if (postgres.ready === 'accepting') return true;
  return postgres.ready === 'no answer' && postgres.postmaster.kind !== 'none' && !startFailed;
}

/** A primary that keeps crashing right after each restart releases the leader key (field D69). */
function crashLoop(situation: Situation): Decision | null {
  const { observation } = situation;
  if (observation.postgres.postmaster.kind !== 'none' || !leavesAfterCrashes(situation))
    return null;
  const recent = recentCrashes(observation.memory, observation.now);
  return decision(
    observation,
    'lead.crash-loop',
    `PostgreSQL crashed ${recent} times in ${CRASH_WINDOW_MS / 60_000} minutes; releasing the leader key instead of restarting it in place`,
    killAndResign(resignation(observation)),
    SOON_MS,
  );
}

/**
 * In synchronous mode a crashed primary is replaced by a standby that has every acknowledged commit. A restart in place
 * would take longer and expose commits that no standby has confirmed (field D39).
 */
function failOverToSyncStandby(situation: Situation): Decision | null {
  const { observation, ours, cluster } = situation;
  const sync = ours ? syncToFailOverTo(observation, cluster) : null;
  if (sync === null) return null;
  const [best = null] = rankedFailoverCandidates(cluster, observation.name, observation.settings);
  // If no candidate is named, the race ranks the standbys.
  const isBest = !mayBeOutranked(best ?? '', cluster, observation.name);
  const candidate = sync.quorum === 0 && isBest ? best : null;
  return decision(
    observation,
    'lead.sync-hand-over',
    `releasing the leader key: PostgreSQL is down, and ${candidate ?? 'one of the synchronous standbys'} has every acknowledged commit`,
    killAndResign({ ...resignation(observation), candidate }),
    SOON_MS,
  );
}

/** `/sync`, if this leader's PostgreSQL is down and those standbys can replace it; otherwise null. */
export function syncToFailOverTo(
  observation: Pick<Observation, 'name' | 'settings' | 'postgres' | 'memory' | 'job'>,
  cluster: ClusterView,
): SyncKey | null {
  const sync = activeSync({ settings: observation.settings, cluster });
  if (sync === null || observation.postgres.postmaster.kind !== 'none') return null;
  // If this daemon has not seen the primary run, /sync may come from a backup and list standbys that lack commits.
  if (observation.memory.lastRole !== 'primary' || isDownAfterFailedJob(observation)) return null;
  // The standbys would rely on the /sync in etcd, which an earlier leader wrote.
  if (!isOwnSync(sync, observation.name)) return null;
  return failoverPossible(cluster, observation.name, observation.settings) ? sync : null;
}

function failedStarts({ memory }: Observation): Memory['failures'] {
  return memory.failures.filter(({ kind }) => kind === 'start' || kind === 'restart');
}

/** The longest delay between starts. It is short because no other member can lead and the cause may go at any time. */
const LONGEST_PAUSE_MS = 5000;

/**
 * A server that fails at each start, for example over a mistake in postgresql.auto.conf, would be started several times
 * a second and flood its log. Only the first failure is retried at once.
 */
function pauseBetweenStarts({ observation, ours }: Situation): Decision | null {
  const failed = failedStarts(observation);
  const last = failed.at(-1);
  if (!ours || last === undefined || observation.postgres.postmaster.kind !== 'none') return null;
  const pause =
    last.at + Math.min(LONGEST_PAUSE_MS, rejoinBackoffMs(failed.length - 1)) - observation.now;
  if (pause <= 0) return null;
  return decision(
    observation,
    'lead.pause',
    `starting PostgreSQL failed (${last.why}), and no other member can take over; trying again in ${Math.ceil(pause / 1000)} s`,
    [],
    Math.min(pause, 1000),
  );
}

export function waitForServer(observation: Observation): Decision {
  const { ready, interrupted, sql } = observation.postgres;
  const decided = (why: string, steps: readonly Step[] = []): Decision =>
    decision(observation, 'lead.wait-for-server', why, steps, SOON_MS);
  if (interrupted !== null)
    return decided(
      `the data directory is incomplete (${interrupted} unfinished); releasing the leader key`,
      [{ do: 'killEverything' }, { do: 'resign', floorLsn: null, timeline: null, candidate: null }],
    );
  if (stopHangs(observation))
    return decided(
      `stopping PostgreSQL in immediate mode, which empties unlogged tables: ${observation.job?.outcome?.why ?? ''}`,
      [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    );
  if (ready === 'rejecting') return decided('PostgreSQL is still starting up');
  return decided(
    `PostgreSQL's state is unknown: ${sql.known ? 'it is starting or stopping' : sql.why}`,
  );
}
