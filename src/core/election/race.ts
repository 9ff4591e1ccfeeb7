/**
 * The leader race: the rules that apply while no member holds the leader key (rules S1, S6, F3, F4; field D13, D20,
 * D26). In each HA cycle the first rule that applies decides.
 *
 * 1. A running primary takes the key back, or is stopped if the cluster has moved on without it.
 * 2. Every other member waits while the old leader may still accept writes, or while etcd seems restored or emptied.
 * 3. A standby fetches the WAL it lacks, and disconnects from the old primary if its vote or a fixed LSN is needed.
 * 4. A standby that `candidacy` (candidates.ts) finds eligible takes the key and reserves a timeline in one etcd
 *    transaction, and is then promoted. If several members try, etcd lets only one succeed.
 * 5. A stopped PostgreSQL is started as a standby, so that it can take part.
 */

import {
  awaitMembers,
  awaitPrimaryInEmptiedEtcd,
  awaitUnreportedLsn,
  restoreInitialize,
} from '../dcs-reset/emptied.ts';
import { READING_AGAIN, reportedHandover } from '../dcs-reset/overtaken-read.ts';
import { awaitFormerLeader } from '../dcs-reset/restored.ts';
import { anotherCanBePromoted } from '../leader/failed-promotion.ts';
import { hadRecentEtcdOutage } from '../memory/former-members.ts';
import { failedPromotion } from '../memory/job-results.ts';
import { validHandover } from '../memory/last-leader.ts';
import { unverifiedMs, walEndObstacle } from '../memory/verified-wal.ts';
import { clusterTimeline } from '../model/history.ts';
import type { Decision, Observation } from '../model/model.ts';
import { replayLag } from '../model/replay-obstacle.ts';
import { standbyLsn } from '../model/wal-position.ts';
import {
  decision,
  leaderlessMs,
  prePromoteBackoffMs,
  type Rule,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { firstSlots } from '../slots/slots.ts';
import { freeTimeline, withRemoteTimelines } from '../standby-cluster/promotion.ts';
import { beforePromotion } from '../sync/after-promotion.ts';
import { activeSync, electors, hasShutdownLsn } from '../sync/eligibility.ts';
import { includesName } from '../sync/quorum.ts';
import { nextTimeline } from '../timeline/reservations.ts';
import { mayHaveTakenNext } from '../timeline/unrecorded.ts';
import { answeringPrimary, awaitUnfencedPrimary } from './after-pause.ts';
import { backOff, backoffMs } from './backoff.ts';
import type { Candidacy, CandidateSituation } from './candidacy.ts';
import { awaitsNamedCandidate, candidacy, fastForwardSource } from './candidates.ts';
import { failedFastForward, fastForward } from './fast-forward.ts';
import { primaryWithoutDaemon } from './live-primary.ts';
import { promotionObstacle } from './own-obstacle.ts';
import { requestedFailover, requestedInPause } from './requested-candidate.ts';
import { killOrphansBeforeStart, startStandby } from './start-as-standby.ts';

const SOON_MS = 250;
/** Two members that are still replaying may each find the other one better for a moment. */
const YIELD_MS = 50;
/** How soon to check whether the walreceiver has stopped. */
const DISCONNECT_MS = 20;

export const leaderRaceRules: readonly Rule[] = [
  (situation) => orStartStandby(situation, awaitOwnLease(situation)),
  stopStalePrimary,
  awaitMembers,
  reacquireAsPrimary,
  (situation) => orStartStandby(situation, honorFailsafePromise(situation)),
  (situation) => orStartStandby(situation, awaitFormerLeader(situation)),
  (situation) => orStartStandby(situation, awaitOldLease(situation)),
  (situation) => orStartStandby(situation, awaitUnfencedPrimary(situation)),
  awaitPrimaryInEmptiedEtcd,
  restoreInitialize,
  awaitUnreportedLsn,
  backOff,
  fetchMissingWal,
  disconnectToVote,
  sitOutAfterPrePromote,
  disconnectIfBehind,
  acquireIfEligible,
  killOrphansBeforeStart,
  startStandby,
  waitForServer,
];

function awaitOwnLease({ observation }: Situation): Decision | null {
  return observation.lease.leaseId === null
    ? decision(observation, 'campaign.no-lease', 'waiting for a lease from etcd', [], SOON_MS)
    : null;
}

/**
 * A member that has to wait starts its standby meanwhile, so that it can report its LSN: it may have the most WAL. It
 * does not if etcd has no record of the cluster, because a primary should not be turned into a standby then.
 */
function orStartStandby(situation: Situation, waits: Decision | null): Decision | null {
  if (waits === null || situation.cluster.initialize.kind !== 'initialized') return waits;
  return killOrphansBeforeStart(situation) ?? startStandby(situation) ?? waits;
}

/** Stops a primary if the cluster has moved to a later timeline or has another primary (field D13). */
function stopStalePrimary(situation: Situation): Decision | null {
  const { observation, sql } = situation;
  if (!runsAsPrimary(situation) || sql === null || sql.timeline === null) return null;
  const alive = observation.peers.find(
    (peer) => peer.answer.known && !peer.answer.value.inRecovery,
  );
  const why = whyPrimaryIsOutdated(situation) ?? (alive && `${alive.name} runs as a primary too`);
  if (why === undefined) return null;
  return decision(
    observation,
    'campaign.stale-primary',
    `this primary is on timeline ${sql.timeline}, but ${why}; stopping it`,
    [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

/** Why this primary is outdated; null if no later timeline is known. */
export function whyPrimaryIsOutdated({ observation, cluster, sql }: Situation): string | null {
  const own = sql?.timeline ?? null;
  if (own === null) return null;
  const recorded = clusterTimeline(cluster.history) ?? 0;
  if (own < recorded) return `the cluster is on timeline ${recorded}`;
  const ahead = cluster.members.find(
    (member) => member.name !== observation.name && (member.timeline ?? 0) > own,
  );
  if (ahead !== undefined) return `${ahead.name} is on timeline ${ahead.timeline}`;
  // An unused reservation is removed, so one that remains may have writes on its timeline.
  const claim = cluster.timelines?.claims.findLast(
    ([timeline, member]) => timeline > own && member !== observation.name,
  );
  return claim === undefined ? null : `${claim[1]} was elected for timeline ${claim[0]}`;
}

/** A running primary takes the free leader key back, for example after the key was deleted or its daemon was down. */
function reacquireAsPrimary(situation: Situation): Decision | null {
  const { observation } = situation;
  if (!runsAsPrimary(situation)) return null;
  const blocked = whyPrimaryIsBarred(situation);
  if (blocked !== null) {
    return decision(
      observation,
      'campaign.keep',
      `not acquiring the leader key: ${blocked}`,
      [{ do: 'startJob', job: { kind: 'stop', mode: 'fast', becomeStandby: true } }],
      SOON_MS,
    );
  }
  return decision(
    observation,
    'campaign.keep',
    'acquiring the free leader key: PostgreSQL is already running as a primary',
    [{ do: 'campaign', claim: null }],
    SOON_MS,
  );
}

/** The nofailover tag is not checked: it prevents a promotion, and a running primary stays the leader, as in Patroni. */
function whyPrimaryIsBarred({ observation }: Situation): string | null {
  const { deadline } = observation.lease;
  if (observation.watchdogFailure !== null)
    return `watchdog.mode is required, and ${observation.watchdogFailure}`;
  if (deadline !== null && observation.now >= deadline)
    return "this primary's leadership was not confirmed in time; demoting";
  return null;
}

/** A leader that cannot reach etcd keeps running because this member promised not to replace it (failsafe mode). */
function honorFailsafePromise(situation: Situation): Decision | null {
  const { promise, now, name } = situation.observation;
  if (promise === null || promise.leader === name) return null;
  // The leader has released the key, so it no longer relies on the promise.
  if (validHandover(situation)?.leader === promise.leader) return null;
  const left = promise.until - now;
  if (left <= 0) return null;
  return decision(
    situation.observation,
    'campaign.failsafe',
    `staying out of the leader race for another ${Math.round(left)} ms: this member agreed that ${promise.leader} stays the primary in failsafe mode`,
    [],
    Math.min(SOON_MS * 4, left),
  );
}

/** If the leader key is deleted by hand, its lease lives on and the leader accepts writes until its deadline (rule S1). */
function awaitOldLease(situation: Situation): Decision | null {
  const { observation } = situation;
  const last = observation.memory.lastLeader;
  if (last === null || last.name === observation.name || !last.tenure || last.leaseId === null)
    return null;
  if (validHandover(situation) !== null) return null;
  // Without the key the old leader cannot extend its deadline, so the wait ends after one ttl even if the lease lives
  // on for the member key. The ttl of that lease counts, because the configured one may have been lowered since.
  const { ttlMs } = observation.settings;
  if (leaderlessMs(situation) > Math.max(ttlMs, observation.vanishedTtlMs, last.ttlMs ?? 0))
    return null;
  const why = whyOldLeaderMayWrite(observation, last.name);
  if (why === null) return null;
  if (reportedHandover(observation, situation.cluster) !== null)
    return decision(observation, 'campaign.vanished-lease', READING_AGAIN, [], SOON_MS);
  const reason =
    situation.cluster.handover?.leader === last.name
      ? `delaying failover for up to one ttl: a later timeline exists, so the record that ${last.name} released the leader key may be outdated`
      : `delaying failover: the leader key disappeared without being released, and ${why}`;
  return decision(observation, 'campaign.vanished-lease', reason, [], SOON_MS);
}

function whyOldLeaderMayWrite(
  { vanishedLeaseMs: left, peers }: Observation,
  last: string,
): string | null {
  if (!left.known) return `the lease of ${last} cannot be read: ${left.why}`;
  if (left.value > 0)
    return `the lease of ${last} is valid for another ${Math.round(left.value)} ms`;
  // A lease that was revoked by mistake does not show that the primary has stopped, so the old leader's report counts.
  const writes = peers.some(({ name, told }) => name === last && told?.mayWrite === true);
  return writes ? `${last} may accept writes until its PostgreSQL has stopped` : null;
}

/** This member's candidacy, for the race and for explanations; null unless PostgreSQL runs as a standby. */
export function ownCandidacy(situation: Situation): Candidacy | null {
  const facts = ownFacts(situation);
  return facts && candidacy(facts);
}

function ownFacts(situation: Situation): CandidateSituation | null {
  const { observation, cluster, sql } = situation;
  if (!runsAsStandby(situation) || sql === null) return null;
  const facts: CandidateSituation = {
    name: observation.name,
    position: {
      timeline: sql.timeline ?? 0,
      lsn: standbyLsn(sql),
    },
    replay: replayLag(sql),
    peers: observation.peers,
    cluster,
    settings: observation.settings,
    handover: validHandover(situation),
    requested: observation.settings.paused ? requestedInPause(cluster) : requestedFailover(cluster),
    // Waits for better candidates count from the start of the race.
    leaderlessMs: Math.max(0, leaderlessMs(situation) - backoffMs(situation)),
    unmetShutdownLsnMs: observation.now - (observation.memory.unmetFloor?.since ?? observation.now),
    memberMs:
      observation.memory.memberSince === null
        ? 0
        : observation.now - observation.memory.memberSince,
    hadRecentEtcdOutage: hadRecentEtcdOutage(
      observation.memory.members,
      observation.now,
      observation.settings.ttlMs,
    ),
    promotedHere: observation.memory.promotedHere,
    lastLeader: observation.memory.lastLeader,
    watchdogFailure: observation.watchdogFailure,
    obstacle: promotionObstacle(observation),
    unverifiedMs: unverifiedMs(observation.memory, observation.now),
    recovering: walEndObstacle(observation) === 'recovering',
  };
  // This also applies to the first race after standby_cluster was removed.
  return observation.memory.standbyCluster === undefined ? facts : withRemoteTimelines(facts);
}

/** A recent promotion was refused or kept failing. */
function sitsOut(situation: Situation): boolean {
  return (
    prePromoteBackoffMs(situation.observation) !== null || whyOthersGoFirst(situation) !== null
  );
}

/** A member whose promotion kept failing tries again only if no other member can be promoted. */
function whyOthersGoFirst(situation: Situation): string | null {
  const failed = failedPromotion(situation.observation.memory);
  return failed !== null && anotherCanBePromoted(situation) ? failed.why : null;
}

function fetchMissingWal(situation: Situation): Decision | null {
  const facts = sitsOut(situation) ? null : ownFacts(situation);
  const source = facts && fastForwardSource(facts);
  return source && fastForward(situation, 'campaign.fast-forward', source);
}

/** While the cluster is paused, only the member that an operator named may take the leader key. */
export function racePaused(situation: Situation): Decision | null {
  const named = requestedInPause(situation.cluster) ?? validHandover(situation)?.candidate ?? null;
  if (
    named !== situation.observation.name ||
    situation.cluster.leader !== null ||
    !runsAsStandby(situation)
  )
    return null;
  // After a switchover the old primary has stopped. In a manual failover it may still be running.
  const mayStillRun =
    requestedFailover(situation.cluster) !== null && validHandover(situation) === null;
  const primary =
    mayStillRun && !situation.observation.settings.standbyCluster
      ? (primaryWithoutDaemon(situation.sql, situation.cluster) ??
        answeringPrimary(situation.observation))
      : null;
  if (primary !== null)
    return decision(
      situation.observation,
      'paused.candidate',
      `not acquiring the leader key: ${primary}`,
      [],
      1000,
    );
  const decided =
    awaitOwnLease(situation) ??
    awaitFormerLeader(situation) ??
    awaitOldLease(situation) ??
    acquireIfEligible(situation);
  return decided === null ? null : { ...decided, rule: 'paused.candidate' };
}

/** Takes the leader key and starts the promotion if this member is eligible, and otherwise reports why it is not. */
function acquireIfEligible(situation: Situation): Decision | null {
  const { observation, cluster, sql } = situation;
  const verdict = ownCandidacy(situation);
  if (verdict === null || sql === null) return null;
  const failed = whyOthersGoFirst(situation);
  if (failed !== null)
    return decision(
      observation,
      'campaign.race',
      `not acquiring the leader key: ${failed}`,
      [],
      1000,
    );
  if (!verdict.eligible) {
    const waitMs = verdict.waiting ? SOON_MS : 1000;
    return decision(
      observation,
      'campaign.race',
      `not acquiring the leader key: ${verdict.why}${failedFastForward(situation)}`,
      [],
      verdict.yields ? YIELD_MS : waitMs,
    );
  }
  if (observation.settings.standbyCluster) {
    const why = `acquiring the leader key as the standby leader: ${verdict.why}`;
    return decision(observation, 'campaign.race', why, [{ do: 'campaign', claim: null }], 0);
  }
  const own = sql.timeline ?? 0;
  const skipped = mayHaveTakenNext(observation.memory.lastLeader) ? 1 : 0;
  const claim = freeTimeline(
    situation,
    own,
    nextTimeline(cluster, own, observation.peers) + skipped,
  );
  // An operator may name a member that lacks acknowledged commits.
  const hasAllCommits = ownFacts(situation)?.requested !== observation.name;
  const { sync, names } = beforePromotion(situation, hasAllCommits);
  return decision(
    observation,
    'campaign.race',
    `acquiring the leader key for timeline ${claim}: ${verdict.why}`,
    [
      { do: 'campaign', claim, ...(sync === null ? {} : { sync }) },
      ...firstSlots(situation),
      ...names,
      { do: 'startJob', job: { kind: 'promote', claim } },
    ],
    SOON_MS,
  );
}

/** A member's vote counts only once it can no longer confirm commits to the old primary. */
function disconnectToVote(situation: Situation): Decision | null {
  const { observation, cluster, sql } = situation;
  const sync = activeSync({ settings: observation.settings, cluster });
  if (sync === null || sql === null || !runsAsStandby(situation)) return null;
  if ((!sql.follows && sql.walReceiver === null) || isCleanSwitchover(situation)) return null;
  if (
    sync.quorum === 0 &&
    !(includesName(electors(sync), observation.name) && leavesToOthers(situation))
  )
    return null;
  return decision(
    observation,
    'campaign.promise',
    "no leader; disconnecting from the old primary so that this member's quorum vote counts",
    [{ do: 'follow', upstream: null }],
    DISCONNECT_MS,
  );
}

/** A named candidate that holds the old primary's shutdown checkpoint needs no votes, and clients are waiting for it. */
function isCleanSwitchover(situation: Situation): boolean {
  const handover = validHandover(situation);
  if (handover === null || handover.floorLsn === null) return false;
  const { name } = situation.observation;
  if (handover.candidate !== name)
    return awaitsNamedCandidate(handover, situation.cluster, name, leaderlessMs(situation));
  const facts = sitsOut(situation) ? null : ownFacts(situation);
  return facts !== null && hasShutdownLsn(handover, facts.position) && candidacy(facts).eligible;
}

/** With quorum 0 a member of `/sync` needs no vote, but a standby outside it needs this member's. */
function leavesToOthers(situation: Situation): boolean {
  const verdict = ownCandidacy(situation);
  if (verdict === null || sitsOut(situation)) return true;
  return !verdict.eligible && (verdict.yields === true || !verdict.waiting);
}

/**
 * An old primary that its daemon cannot stop keeps sending WAL, so each standby may find the other ahead in every HA
 * cycle. The standby that is behind disconnects, which fixes its LSN (rule F4). It does so even without a walreceiver,
 * because a frozen primary sends WAL again as soon as it resumes.
 */
function disconnectIfBehind(situation: Situation): Decision | null {
  const { observation, cluster, sql } = situation;
  const handover = validHandover(situation);
  // Without a shutdown LSN, the member that is ahead may need this vote
  // (test/sim/found/vote-after-a-refused-promotion.json).
  const votes =
    handover?.floorLsn === null && activeSync({ settings: observation.settings, cluster }) !== null;
  if (sql === null || (handover !== null && !votes)) return null;
  if (!sql.follows && sql.walReceiver === null) return null;
  const { behind } = ownCandidacy(situation) ?? {};
  if (behind === undefined) return null;
  return decision(
    observation,
    'campaign.stand-still',
    `no leader and ${behind} is ahead; disconnecting from the old primary so that LSNs can be compared`,
    [{ do: 'follow', upstream: null }],
    DISCONNECT_MS,
  );
}

/** After `pre_promote` refused a promotion, this member leaves the leader key to the others for at least one ttl. */
function sitOutAfterPrePromote(situation: Situation): Decision | null {
  const left = prePromoteBackoffMs(situation.observation);
  if (left === null || !runsAsStandby(situation)) return null;
  return decision(
    situation.observation,
    'campaign.pre-promote',
    `pre_promote did not allow the last promotion; staying out of the leader race for another ${Math.round(left)} ms`,
    [],
    Math.min(1000, left),
  );
}

function waitForServer({ observation }: Situation): Decision {
  const { ready, sql, standbySignal, postmaster } = observation.postgres;
  const why = `no leader, and PostgreSQL ${ready === 'rejecting' ? 'is still starting up' : `cannot be queried: ${sql.known ? 'it is starting or stopping' : sql.why}`}`;
  const perhapsPrimary = postmaster.kind !== 'none' && !sql.known && !standbySignal;
  const overdue =
    perhapsPrimary &&
    (observation.lease.deadline === null || observation.now >= observation.lease.deadline);
  return decision(
    observation,
    'campaign.wait-for-server',
    overdue ? `${why}; stopping it because it may be a primary without the leader key` : why,
    overdue
      ? [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }]
      : [],
    SOON_MS,
  );
}
