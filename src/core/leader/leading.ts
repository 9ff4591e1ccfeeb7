/** Rules for the member that the leader key names (contract 5.8, 5.10; rules S1, S2, F4; field D6, D69). */

import { returnBackupKey } from '../dcs-reset/restored.ts';
import { failoverPossible, handoverCandidates } from '../election/successors.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Memory } from '../model/memory.ts';
import type { ClusterView, Decision, Observation, Step } from '../model/model.ts';
import { rejoinBackoffMs } from '../model/timing.ts';
import {
  afterFailedPlan,
  decision,
  memberNamed,
  type Rule,
  refusalMs,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
  stopHangs,
} from '../situation.ts';
import { firstSlots } from '../slots/slots.ts';
import { firstFreeTimeline } from '../standby-cluster/promotion.ts';
import { beforePromotion } from '../sync/after-promotion.ts';
import { doorFor } from '../sync/client-gate.ts';
import { activeSync, isOwn } from '../sync/eligibility.ts';
import { waitsFor, watchMs } from '../sync/synchronous.ts';
import { fateOf } from '../sync/unconfirmed-commits.ts';
import { nextTimeline } from '../timeline/reservations.ts';
import { CRASH_WINDOW_MS, leavesAfterCrashes, recentCrashes } from './crashes.ts';
import { promoteFailed } from './failed-promotion.ts';
import { primaryWithoutLease } from './foreign-lease.ts';
import { olderData } from './older-data.ts';
import { endAndResign, resignAsStandby, resignation } from './pending-promotion.ts';
import { historyIsBehind, upkeep } from './upkeep.ts';

const SOON_MS = 200;

export const leading: readonly Rule[] = [
  returnBackupKey,
  moveLeaderKey,
  foreignLease,
  unproven,
  unconfirmed,
  steady,
  promotionRefused,
  promoteFailed,
  promote,
  olderData,
  giveUp,
  crashLoop,
  handOverInstead,
  pauseBetweenStarts,
  restartInPlace,
  startThenPromote,
  ({ observation, ours }) => (ours ? waitForServer(observation) : null),
];

/**
 * The key carries our name under the lease of this node's earlier life: it is ours to move (S8). So is that of
 * a Patroni that looked after this primary before, once nobody renews it any more.
 */
export function moveLeaderKey(s: Situation): Decision | null {
  const { observation, cluster, ours } = s;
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
      !copied(observation)) ||
    (runsAsPrimary(s) && !wonByTenure(cluster) && abandoned(observation));
  if (!former && leader.leaseId !== observation.lease.leaseId) return null;
  return decision(
    observation,
    'lead.take-over',
    'taking over the leader key that a previous run or attempt of this member acquired',
    [{ do: 'takeOver', leaseId: leader.leaseId, modRevision: leader.modRevision }],
    0,
  );
}

/** A leader that is well never lets half of its lease pass: then this node is the copy of a machine that goes on. */
function copied({ memory, settings, vanishedLeaseMs: left }: Observation): boolean {
  return memory.rebooted && !(left.known && left.value <= settings.ttlMs / 2);
}

/**
 * Patroni leaves no word of its election. A daemon like this one does, and may write until the very end of its
 * lease, cut off from the store (field D3).
 */
export function wonByTenure({ leader, elected }: ClusterView): boolean {
  return leader !== null && elected?.leaseId === leader.leaseId;
}

/** Patroni renews its lease every loop_wait, or retry_timeout later. */
function abandoned({ vanishedLeaseMs: left, settings }: Observation): boolean {
  const { ttlMs, loopWaitMs, retryTimeoutMs } = settings;
  return left.known && left.value <= ttlMs - loopWaitMs - retryTimeoutMs;
}

/** Our name, but a lease we know nothing of: perhaps a second daemon of this name (field D3). */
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

/** Holding the key is not enough: everything below needs a renewal that was proven (S1, field D6). */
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

/** Part of the story of the failover: what its clients had been warned of (field D38, promise P2). */
function unconfirmed(s: Situation): Decision | null {
  const { observation, ours, cluster, sql } = s;
  const found = cluster.unconfirmed;
  if (found === null || !ours || !runsAsPrimary(s) || sql === null || observation.settings.paused)
    return null;
  const { timeline } = sql;
  if (timeline === null || found.timeline === timeline || historyIsBehind(s, timeline)) return null;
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

function steady(s: Situation): Decision | null {
  const { observation, ours, sql } = s;
  if (!ours || !runsAsPrimary(s) || sql === null) return null;
  const waiting = waitsFor(s);
  return decision(
    observation,
    'lead.steady',
    `no action. I am (${observation.name}), the leader with the lock${waiting === null ? '' : `; ${waiting}`}`,
    upkeep(s),
    watchMs(s, waiting),
  );
}

/** The operator's script said no: somebody else is to lead (contract 5.10). */
function promotionRefused(s: Situation): Decision | null {
  const { observation, ours } = s;
  if (!ours || !runsAsStandby(s) || refusalMs(observation) === null) return null;
  return decision(
    observation,
    'lead.pre-promote',
    `pre_promote did not allow the promotion (${observation.job?.outcome?.why ?? ''}); releasing the leader key`,
    resignAsStandby(observation),
    1000,
  );
}

export function promote(s: Situation): Decision | null {
  const { observation, ours, cluster, sql } = s;
  if (!ours || !runsAsStandby(s) || sql === null || observation.settings.standbyCluster)
    return null;
  const own = sql.timeline ?? 0;
  const { sync, names } = beforePromotion(s);
  const written = sync === null ? [] : [{ do: 'writeSync', ...sync } as const];
  const prepared = [...written, ...firstSlots(s), ...names];
  const failure = observation.memory.failures.findLast(({ kind }) => kind === 'promote');
  const retry = failure === undefined ? '' : `; the last attempt failed: ${failure.why}`;
  const claim =
    cluster.timelines?.claims.findLast(([, member]) => member === observation.name)?.[0] ?? 0;
  const newest = cluster.timelines?.claims.at(-1)?.[0] ?? 0;
  if (claim <= own || claim !== newest || observation.memory.promotedHere.includes(claim)) {
    const next = Math.max(nextTimeline(cluster, own), firstFreeTimeline(observation, own));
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

/** The server cannot be brought back in the time operators allow: let another lead (contract 5.8). */
export function giveUp(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  if (
    !ours ||
    runsAsPrimary(s) ||
    runsAsStandby(s) ||
    !failoverPossible(cluster, observation.name, observation.settings)
  )
    return null;
  const since = observation.memory.primaryDownSince;
  const down = since === null ? 0 : observation.now - since;
  // One that found a server which an operator was starting has not failed: that one has its time.
  const found = observation.postgres.postmaster.kind !== 'none';
  const failed = failedStarts(observation).filter(({ notBegun }) => !(notBegun && found)).length;
  if (perhapsServes(observation, failed > 0)) return null;
  if (failed === 0 && down <= observation.settings.primaryStartTimeoutMs) return null;
  const hasTime = observation.settings.primaryStartTimeoutMs > 0;
  if (failed === 0 && hasTime && (since === null || isShutDown(observation))) return null;
  // A planned stop that ended in nothing: starting again comes first, it loses nothing (F4).
  if (failed === 0 && afterFailedPlan(observation)) return null;
  const why =
    failed > 0
      ? `starting PostgreSQL failed: ${observation.memory.failures.at(-1)?.why ?? ''}`
      : `PostgreSQL has been down for ${Math.round(down)} ms, primary_start_timeout is ${observation.settings.primaryStartTimeoutMs} ms`;
  return decision(
    observation,
    'lead.give-up',
    `${why}; releasing the leader key`,
    observation.postgres.postmaster.kind === 'none'
      ? endAndResign(resignation(observation))
      : [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

/**
 * Its time went by with the shutdown, or without a proven lease. A start needs no recovery, and a standby that was away
 * lacks the end (simulator, wb-64175).
 */
function isShutDown({ postgres: { postmaster, control } }: Observation): boolean {
  return postmaster.kind === 'none' && control.known && control.value.state === 'shut down';
}

/**
 * A refusal ("password authentication failed", "too many clients") comes from a server that serves others,
 * and the next leader may say the same. One that says nothing is judged by `lead.hung` and `lead.stuck`.
 */
function perhapsServes({ postgres }: Observation, startFailed: boolean): boolean {
  if (postgres.ready === 'accepting') return true;
  return postgres.ready === 'no answer' && postgres.postmaster.kind !== 'none' && !startFailed;
}

/** A primary that ends again and again right after it was restarted serves nobody (field D69). */
function crashLoop(s: Situation): Decision | null {
  const { observation } = s;
  if (observation.postgres.postmaster.kind !== 'none' || !leavesAfterCrashes(s)) return null;
  const recent = recentCrashes(observation.memory, observation.now);
  return decision(
    observation,
    'lead.crash-loop',
    `PostgreSQL crashed ${recent} times in ${CRASH_WINDOW_MS / 60_000} minutes; releasing the leader key instead of restarting it in place`,
    endAndResign(resignation(observation)),
    SOON_MS,
  );
}

/**
 * Started again in place, it would show commits that no standby has confirmed (field D39), and take
 * longer: a standby that holds everything takes over instead.
 */
function handOverInstead(s: Situation): Decision | null {
  const { observation, ours, cluster } = s;
  const sync = activeSync({ settings: observation.settings, cluster });
  if (!ours || sync === null || observation.postgres.postmaster.kind !== 'none') return null;
  // Nor by a daemon that has not seen it run: /sync may come from a backup then, and who is named there lack what this
  // node has (simulator, n6-0-3518).
  if (observation.memory.lastRole !== 'primary' || afterFailedPlan(observation)) return null;
  // Who is named would go by the one that stands there, and that is from before (simulator, mc1-497).
  if (!isOwn(sync, observation.name)) return null;
  if (!failoverPossible(cluster, observation.name, observation.settings)) return null;
  const [best = null] = handoverCandidates(cluster, observation.name, observation.settings);
  // The race ranks the standbys better when the replay of this one is held up.
  const replays = memberNamed(cluster, best ?? '')?.tenure?.replay === undefined;
  const candidate = sync.quorum === 0 && replays ? best : null;
  return decision(
    observation,
    'lead.sync-hand-over',
    `releasing the leader key: PostgreSQL is down, and ${candidate ?? 'the quorum in /sync'} has every acknowledged commit`,
    endAndResign({ ...resignation(observation), candidate }),
    SOON_MS,
  );
}

function failedStarts({ memory }: Observation): Memory['failures'] {
  return memory.failures.filter(({ kind }) => kind === 'start' || kind === 'restart');
}

/** Nobody else can lead here: what was in the way of a start may be gone at any moment, and clients wait for that, ms. */
const LONGEST_PAUSE_MS = 5000;

/**
 * A server that ends at each start, as with a mistake in postgresql.auto.conf, would be started several times a second for
 * ever, and its log would bury the reason. The first failure is followed by a start at once.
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

const PRIMARY_STATES = [
  'in production',
  'shutting down',
  'shut down',
  'in crash recovery',
  'starting up',
];

/** The data directory was last a primary's, the key never left us: nobody else can have written. */
export function restartInPlace({ observation, ours, cluster }: Situation): Decision | null {
  const { postmaster, control, interrupted, standbySignal } = observation.postgres;
  if (!ours || postmaster.kind !== 'none' || interrupted !== null || !control.known) return null;
  if (!PRIMARY_STATES.includes(control.value.state) || observation.memory.lastRole === 'replica')
    return null;
  // The other site may have continued from the shutdown checkpoint, so this timeline has ended.
  if (observation.memory.standbyCluster !== undefined) return null;
  // A fresh clone says "in production" too; only a stop of our own puts the signal beside that.
  if (standbySignal && observation.memory.lastRole !== 'primary') return null;
  const door = doorFor(cluster);
  return decision(
    observation,
    'lead.restart-in-place',
    `PostgreSQL is down (pg_control: ${control.value.state}); starting it again in place${door.door ? ', rejecting clients until the synchronous standbys catch up' : ''}`,
    [{ do: 'startJob', job: { kind: 'start', as: 'primary', ...door } }],
    SOON_MS,
  );
}

/** A standby's directory: it has to be promoted properly, on a timeline of its own. */
function startThenPromote({ observation, ours }: Situation): Decision | null {
  const { postmaster, control, interrupted } = observation.postgres;
  if (!ours || postmaster.kind !== 'none' || interrupted !== null || !control.known) return null;
  return decision(
    observation,
    'lead.start-then-promote',
    `PostgreSQL is down (pg_control: ${control.value.state}); starting it as a standby, then promoting it`,
    [{ do: 'startJob', job: { kind: 'start', as: 'standby', upstream: null } }],
    SOON_MS,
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
