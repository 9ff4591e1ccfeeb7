/** Rules for the leader race, while no member holds the leader key (contract 5.9; rules S1, S6, F3, F4; field D13, D20, D26). */

import { awaitMembers, awaitUnheard, restoreInitialize, wipedStore } from '../dcs-reset/emptied.ts';
import { READING_AGAIN, reportedHandover } from '../dcs-reset/overtaken-read.ts';
import { awaitFormerLeader } from '../dcs-reset/restored.ts';
import { wasBlind } from '../memory/former-members.ts';
import { failedPromotion } from '../memory/job-results.ts';
import { validHandover } from '../memory/last-leader.ts';
import { clusterTimeline } from '../model/history.ts';
import type { Decision, Observation } from '../model/model.ts';
import { replayLag } from '../model/replay-obstacle.ts';
import { standbyLsn } from '../model/wal-position.ts';
import {
  decision,
  leaderlessMs,
  type Rule,
  refusalMs,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { firstSlots } from '../slots/slots.ts';
import { firstFreeTimeline, withRemoteTimelines } from '../standby-cluster/promotion.ts';
import { beforePromotion } from '../sync/after-promotion.ts';
import { activeSync, electors, holdsEnd } from '../sync/eligibility.ts';
import { includesName } from '../sync/quorum.ts';
import { nextTimeline } from '../timeline/reservations.ts';
import { mayHaveTakenNext } from '../timeline/unrecorded.ts';
import { backOff, backoffMs } from './backoff.ts';
import type { Candidacy, CandidateSituation } from './candidacy.ts';
import { awaitsNamed, candidacy, fastForwardSource } from './candidates.ts';
import { failedFastForward, fastForward } from './fast-forward.ts';
import { primaryWithoutDaemon } from './live-primary.ts';
import { requestedFailover, requestedInPause } from './requested-candidate.ts';
import { endOrphans, startStandby } from './start-as-standby.ts';

const SOON_MS = 250;
/** Two members that are still replaying may each find the other one better for a moment. */
const YIELD_MS = 50;
/** Until the walreceiver has ended, ms. */
const PROMISE_MS = 20;

export const campaigning: readonly Rule[] = [
  (s) => orStart(s, noLease(s)),
  stalePrimary,
  awaitMembers,
  keep,
  (s) => orStart(s, failsafe(s)),
  (s) => orStart(s, awaitFormerLeader(s)),
  (s) => orStart(s, vanishedLease(s)),
  (s) => orStart(s, stillPaused(s)),
  wipedStore,
  restoreInitialize,
  awaitUnheard,
  backOff,
  fetchMissingWal,
  promise,
  keptBack,
  standStill,
  race,
  endOrphans,
  startStandby,
  waitForServer,
];

function noLease({ observation }: Situation): Decision | null {
  return observation.lease.leaseId === null
    ? decision(observation, 'campaign.no-lease', 'waiting for a lease from etcd', [], SOON_MS)
    : null;
}

/**
 * Whose PostgreSQL is stopped starts it meanwhile: it may be the one that has everything, and has to say so. In a store
 * that knows nothing of the cluster a standby waits for its primary, and should be none of its own doing.
 */
function orStart(s: Situation, waits: Decision | null): Decision | null {
  if (waits === null || s.cluster.initialize.kind !== 'initialized') return waits;
  return endOrphans(s) ?? startStandby(s) ?? waits;
}

/** A primary that others have left behind must not come back as one (field D13). */
function stalePrimary(s: Situation): Decision | null {
  const { observation, sql } = s;
  if (!runsAsPrimary(s) || sql === null || sql.timeline === null) return null;
  const alive = observation.peers.find(
    (peer) => peer.answer.known && !peer.answer.value.inRecovery,
  );
  const why = leftBehind(s) ?? (alive && `${alive.name} runs as a primary too`);
  if (why === undefined) return null;
  return decision(
    observation,
    'campaign.stale-primary',
    `this primary is on timeline ${sql.timeline}, but ${why}; stopping it`,
    [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }],
    SOON_MS,
  );
}

/** Why this primary is not the cluster's newest; null when nobody is known to have gone on without it. */
export function leftBehind({ observation, cluster, sql }: Situation): string | null {
  const own = sql?.timeline ?? null;
  if (own === null) return null;
  const recorded = clusterTimeline(cluster.history) ?? 0;
  if (own < recorded) return `the cluster is on timeline ${recorded}`;
  const ahead = cluster.members.find(
    (member) => member.name !== observation.name && (member.timeline ?? 0) > own,
  );
  if (ahead !== undefined) return `${ahead.name} is on timeline ${ahead.timeline}`;
  // Given back where PostgreSQL was not told to take it: so there may be writes on it (simulator, c1f-80).
  const claim = cluster.timelines?.claims.findLast(
    ([timeline, member]) => timeline > own && member !== observation.name,
  );
  return claim === undefined ? null : `${claim[1]} was elected for timeline ${claim[0]}`;
}

/** A primary whose key is gone though its lease lives, or whose agent was away, takes it back. */
function keep(s: Situation): Decision | null {
  const { observation } = s;
  if (!runsAsPrimary(s)) return null;
  const blocked = barredPrimary(s);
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

/** The nofailover tag is about becoming primary: whoever runs as one keeps its place (contract 5.9a.4). */
function barredPrimary({ observation }: Situation): string | null {
  const { deadline } = observation.lease;
  if (observation.watchdogFailure !== null)
    return `watchdog.mode is required, and ${observation.watchdogFailure}`;
  if (deadline !== null && observation.now >= deadline)
    return "this primary's leadership was not confirmed in time; demoting";
  return null;
}

/** A leader that cannot reach the store relies on it that nobody takes its place (contract 5.3, 5.4). */
function failsafe(s: Situation): Decision | null {
  const { promise, now, name } = s.observation;
  if (promise === null || promise.leader === name) return null;
  // It has released the lease itself: it does not rely on anybody any more.
  if (validHandover(s)?.leader === promise.leader) return null;
  const left = promise.until - now;
  if (left <= 0) return null;
  return decision(
    s.observation,
    'campaign.failsafe',
    `staying out of the leader race for another ${Math.round(left)} ms: this member agreed that ${promise.leader} stays the primary in failsafe mode`,
    [],
    Math.min(SOON_MS * 4, left),
  );
}

/** A key deleted by hand leaves its lease alive, and its holder writing until the deadline (S1). */
function vanishedLease(s: Situation): Decision | null {
  const { observation } = s;
  const last = observation.memory.lastLeader;
  if (last === null || last.name === observation.name || !last.tenure || last.leaseId === null)
    return null;
  if (validHandover(s) !== null) return null;
  // Without the key nothing is proven any more: after one ttl no deadline is left, though the lease
  // may go on behind the member key for as long as its agent lives.
  // That is the ttl of the lease: a lower one may have come into force since (simulator, test-4996, s4-0-9943).
  const { ttlMs } = observation.settings;
  if (leaderlessMs(s) > Math.max(ttlMs, observation.vanishedTtlMs, last.ttlMs ?? 0)) return null;
  const why = whyVanished(observation, last.name);
  if (why === null) return null;
  if (reportedHandover(observation, s.cluster) !== null)
    return decision(observation, 'campaign.vanished-lease', READING_AGAIN, [], SOON_MS);
  const said =
    s.cluster.handover?.leader === last.name
      ? `delaying failover for up to one ttl: a later timeline exists, so the record that ${last.name} released the leader key may be outdated`
      : `delaying failover: the leader key disappeared without being released, and ${why}`;
  return decision(observation, 'campaign.vanished-lease', said, [], SOON_MS);
}

function whyVanished({ vanishedLeaseMs: left, peers }: Observation, last: string): string | null {
  if (!left.known) return `the lease of ${last} cannot be read: ${left.why}`;
  if (left.value > 0)
    return `the lease of ${last} is valid for another ${Math.round(left.value)} ms`;
  // Revoked by mistake it says nothing of what its holder does: until its server has stopped, its word has to do
  // (simulator, s2-0-284).
  const writes = peers.some(({ name, told }) => name === last && told?.mayWrite === true);
  return writes ? `${last} may accept writes until its PostgreSQL has stopped` : null;
}

/**
 * After a pause: the last leader may not have heard of its end, and in pause nothing stops its writes
 * (protocol, "Pause"). Nobody takes its place before its record shows that it has heard, or a ttl has
 * passed since its key went; whoever stays cut off for longer has to be stopped by hand.
 */
function stillPaused(s: Situation): Decision | null {
  const { observation, cluster } = s;
  const last = observation.memory.lastLeader;
  if (last === null || last.name === observation.name || last.paused !== true) return null;
  if (validHandover(s) !== null || leaderlessMs(s) > observation.settings.ttlMs) return null;
  const record = cluster.members.find(({ name }) => name === last.name);
  if (record !== undefined && !record.pause) return null;
  return decision(
    observation,
    'campaign.still-paused',
    `delaying failover: ${last.name} may still be paused and accepting writes; waiting up to one ttl for it to resume`,
    [],
    SOON_MS,
  );
}

/** What this node's chances are, for the race and for whoever asks why. */
export function ownCandidacy(s: Situation): Candidacy | null {
  const facts = ownFacts(s);
  return facts && candidacy(facts);
}

function ownFacts(s: Situation): CandidateSituation | null {
  const { observation, cluster, sql } = s;
  if (!runsAsStandby(s) || sql === null) return null;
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
    handover: validHandover(s),
    requested: observation.settings.paused ? requestedInPause(cluster) : requestedFailover(cluster),
    // Waits for better candidates count from the start of the race.
    leaderlessMs: Math.max(0, leaderlessMs(s) - backoffMs(s)),
    unmetFloorMs: observation.now - (observation.memory.unmetFloor?.since ?? observation.now),
    memberMs:
      observation.memory.memberSince === null
        ? 0
        : observation.now - observation.memory.memberSince,
    wasBlind: wasBlind(observation.memory.members, observation.now, observation.settings.ttlMs),
    promotedHere: observation.memory.promotedHere,
    lastLeader: observation.memory.lastLeader,
    watchdogFailure: observation.watchdogFailure,
  };
  // Also for the first race after standby_cluster was removed.
  return observation.memory.standbyCluster === undefined ? facts : withRemoteTimelines(facts);
}

/** A recent promotion was refused or kept failing. */
function sitsOut(observation: Observation): boolean {
  return refusalMs(observation) !== null || failedPromotion(observation.memory) !== null;
}

function fetchMissingWal(s: Situation): Decision | null {
  const facts = sitsOut(s.observation) ? null : ownFacts(s);
  const source = facts && fastForwardSource(facts);
  return source && fastForward(s, 'campaign.fast-forward', source);
}

/** In pause nobody leads but the member that an operator named (contract 5.9, step 2). */
export function racePaused(s: Situation): Decision | null {
  const named = requestedInPause(s.cluster) ?? validHandover(s)?.candidate ?? null;
  if (named !== s.observation.name || s.cluster.leader !== null || !runsAsStandby(s)) return null;
  // Who has handed over has stopped; after a failover nobody has asked the last leader.
  const unasked = requestedFailover(s.cluster) !== null && validHandover(s) === null;
  const primary =
    unasked && !s.observation.settings.standbyCluster
      ? primaryWithoutDaemon(s.sql, s.cluster)
      : null;
  if (primary !== null)
    return decision(
      s.observation,
      'paused.candidate',
      `not acquiring the leader key: ${primary}`,
      [],
      1000,
    );
  const decided = noLease(s) ?? awaitFormerLeader(s) ?? vanishedLease(s) ?? race(s);
  return decided === null ? null : { ...decided, rule: 'paused.candidate' };
}

function race(s: Situation): Decision | null {
  const { observation, cluster, sql } = s;
  const chances = ownCandidacy(s);
  if (chances === null || sql === null) return null;
  const failed = failedPromotion(observation.memory);
  if (failed !== null)
    return decision(
      observation,
      'campaign.race',
      `not acquiring the leader key: ${failed.why}`,
      [],
      1000,
    );
  if (!chances.eligible) {
    const waitMs = chances.waiting ? SOON_MS : 1000;
    return decision(
      observation,
      'campaign.race',
      `not acquiring the leader key: ${chances.why}${failedFastForward(s)}`,
      [],
      chances.yields ? YIELD_MS : waitMs,
    );
  }
  if (observation.settings.standbyCluster) {
    const why = `acquiring the leader key as the standby leader: ${chances.why}`;
    return decision(observation, 'campaign.race', why, [{ do: 'campaign', claim: null }], 0);
  }
  const own = sql.timeline ?? 0;
  const skipped = mayHaveTakenNext(observation.memory.lastLeader) ? 1 : 0;
  const claim = Math.max(
    nextTimeline(cluster, own, observation.peers) + skipped,
    firstFreeTimeline(observation, own),
  );
  const { sync, names } = beforePromotion(s);
  return decision(
    observation,
    'campaign.race',
    `acquiring the leader key for timeline ${claim}: ${chances.why}`,
    [
      { do: 'campaign', claim, ...(sync === null ? {} : { sync }) },
      ...firstSlots(s),
      ...names,
      { do: 'startJob', job: { kind: 'promote', claim } },
    ],
    SOON_MS,
  );
}

/** A vote counts only of a member that can acknowledge nothing more to the former leader (protocol 0.3). */
function promise(s: Situation): Decision | null {
  const { observation, cluster, sql } = s;
  const sync = activeSync({ settings: observation.settings, cluster });
  if (sync === null || sql === null || !runsAsStandby(s)) return null;
  if ((!sql.follows && sql.walReceiver === null) || isCleanSwitchover(s)) return null;
  if (sync.quorum === 0 && !(includesName(electors(sync), observation.name) && leavesToOthers(s)))
    return null;
  return decision(
    observation,
    'campaign.promise',
    "no leader; disconnecting from the old primary so that this member's quorum vote counts",
    [{ do: 'follow', upstream: null }],
    PROMISE_MS,
  );
}

/** A named candidate that holds the old primary's shutdown checkpoint needs no votes, and clients are waiting for it. */
function isCleanSwitchover(s: Situation): boolean {
  const handover = validHandover(s);
  if (handover === null || handover.floorLsn === null) return false;
  const { name } = s.observation;
  if (handover.candidate !== name) return awaitsNamed(handover, s.cluster, name, leaderlessMs(s));
  const facts = sitsOut(s.observation) ? null : ownFacts(s);
  return facts !== null && holdsEnd(handover, facts.position) && candidacy(facts).eligible;
}

/** With quorum 0 a member of `/sync` needs no vote, but a standby outside it needs this member's. */
function leavesToOthers(s: Situation): boolean {
  const chances = ownCandidacy(s);
  if (chances === null || sitsOut(s.observation)) return true;
  return !chances.eligible && (chances.yields === true || !chances.waiting);
}

/**
 * A former primary whose agent cannot stop it goes on sending: then each standby finds the other one
 * ahead at every look, for as long as it writes. Nobody promises anything to it any more, so whoever
 * is behind stops receiving, and the positions that are compared stand still (rule F4). So does who has
 * no receiver yet: a former primary that was suspended sends again as soon as it goes on.
 */
function standStill(s: Situation): Decision | null {
  const { observation, cluster, sql } = s;
  const handover = validHandover(s);
  // Without the end of a clean shutdown, who is ahead may need this vote (simulator, p38quorum-207).
  const votes =
    handover?.floorLsn === null && activeSync({ settings: observation.settings, cluster }) !== null;
  if (sql === null || (handover !== null && !votes)) return null;
  if (!sql.follows && sql.walReceiver === null) return null;
  const { behind } = ownCandidacy(s) ?? {};
  if (behind === undefined) return null;
  return decision(
    observation,
    'campaign.stand-still',
    `no leader and ${behind} is ahead; disconnecting from the old primary so that LSNs can be compared`,
    [{ do: 'follow', upstream: null }],
    PROMISE_MS,
  );
}

/** Others have ttl or more to take the key in place of this node, whose script said no (contract 5.9). */
function keptBack(s: Situation): Decision | null {
  const left = refusalMs(s.observation);
  if (left === null || !runsAsStandby(s)) return null;
  return decision(
    s.observation,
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
