/**
 * Decides whether a member may be promoted, and explains why not. The leader race and its forecast share these checks
 * (rules F4, S6; field D26, D34, D44).
 */

import { COMING_BACK_MS } from '../memory/former-members.ts';
import { whyOutOfRace } from '../model/drain.ts';
import { clusterTimeline, formatPosition, isAhead, type Position } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { ClusterView, Handover, PeerFacts, SyncKey } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { describePromotionObstacle, needsRepair } from '../model/promotion-obstacle.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { awaitOthersMs } from '../model/timing.ts';
import { absentSlots } from '../slots/slots.ts';
import { withRemoteTimelines } from '../standby-cluster/promotion.ts';
import {
  activeSync,
  ballot,
  electors,
  hasShutdownLsn,
  isSynchronous,
  syncEligibility,
  syncPredates,
} from '../sync/eligibility.ts';
import { startingPeerOnLaterTimeline } from '../timeline/reservations.ts';
import { isAfterSync, isComparableTimeline, unrecordedTimeline } from '../timeline/unrecorded.ts';
import {
  answerOf,
  type Candidacy,
  type CandidateSituation,
  mayLead,
  neverLeads,
  no,
  outgrewSync,
  wait,
  yes,
} from './candidacy.ts';
import { isExcludedByFailsafe, whyExcludedByFailsafe } from './failsafe-exclusion.ts';
import { supportsFastForward, type WalSource } from './fast-forward.ts';
import { isSuspect } from './last-choice.ts';
import { livePrimary } from './live-primary.ts';
import { missingOn } from './missing-software.ts';
import { awaitBetterCandidate, betterCandidate, furthestPeer } from './preferred.ts';
import { patroniSwitchoverCandidate } from './requested-candidate.ts';
import { behindUnmetShutdownLsn } from './shutdown-lsn.ts';
import { compareWal } from './wal-comparison.ts';

/** Whether this member may take the free leader key. The first check that returns a result decides. */
export function candidacy(given: CandidateSituation): Candidacy {
  const situation = given.settings.standbyCluster ? withRemoteTimelines(given) : given;
  const verdict =
    barred(situation) ??
    behindPrimary(situation) ??
    requestedMember(situation) ??
    unrecordedTimeline(situation) ??
    behindShutdownLsn(situation) ??
    behindUnmetShutdownLsn(situation) ??
    namedCandidate(situation) ??
    tooFewVotes(situation) ??
    lagging(situation) ??
    behindPeer(situation) ??
    behindSilentPeer(situation) ??
    behindAbsentMember(situation) ??
    awaitBetterCandidate(situation) ??
    yes(`at ${formatPosition(situation.position)}, no reachable candidate is ahead`);
  const isChosen = situation.requested === situation.name;
  return verdict.eligible && !isChosen ? afterWalComparison(situation, verdict) : verdict;
}

/** The checks above take each member's word for its WAL. This one allows for a member that has lost some (rule S14). */
function afterWalComparison(situation: CandidateSituation, eligible: Candidacy): Candidacy {
  const { handover, name, position, settings } = situation;
  // In asynchronous mode, this member may have taken the shutdown LSN from an older snapshot (see `resignation`).
  const isOwnWord = handover?.leader === name && settings.synchronousMode === 'off';
  if (!isOwnWord && hasShutdownLsn(handover, position)) return eligible;
  const verdict = compareWal(situation);
  switch (verdict.is) {
    case 'sufficient':
      return eligible;
    case 'unconfirmed':
      return yes(`${eligible.why}; not waiting any longer, although ${verdict.why}`);
    case 'undecided':
      return wait(verdict.why);
    case 'behind':
      return {
        ...wait(`${verdict.why}; ${MANUAL_FAILOVER_ADVICE}`),
        ...(verdict.peer && { behind: verdict.peer }),
      };
  }
}

/** The standby to fast-forward from: it is ahead, and with its WAL this member would be promoted. */
export function fastForwardSource(situation: CandidateSituation): WalSource | null {
  const { name, cluster, settings, requested, position, replay } = situation;
  if (settings.standbyCluster || requested !== null || !supportsFastForward(name, cluster))
    return null;
  const source = furthestPeer(situation);
  if (source === null || betterCandidate(situation) !== null) return null;
  const bytes = (replay?.bytes ?? 0) + source.lsn - position.lsn;
  const forwarded = {
    ...situation,
    position: { ...position, lsn: source.lsn },
    replay: { bytes, obstacle: replay?.obstacle ?? null },
  };
  return candidacy(forwarded).eligible ? source : null;
}

/** Advice for an operator who knows that the missing members will not return. */
export const MANUAL_FAILOVER_ADVICE =
  'if the members with more WAL are permanently lost, a manual failover to a named member overrides this';

function barred(situation: CandidateSituation): Candidacy | null {
  const { settings, cluster, name, handover, requested, watchdogFailure } = situation;
  if (watchdogFailure !== null) return no(`watchdog.mode is required, and ${watchdogFailure}`);
  // While the cluster is paused, only the member that an operator named may be promoted.
  const given = handover?.candidate === name && handover.leader !== name;
  if (settings.paused && requested !== name && !given) return no('the cluster is paused');
  if (staysOutOfRace(settings.tags)) {
    return no(`this member ${whyOutOfRace(cluster, name, settings.tags.raw)}`);
  }
  if (needsRepair(situation.obstacle))
    return no(`this member ${describePromotionObstacle(situation.obstacle)}`);
  // In failsafe mode the leader may still run without having asked this member. A manual failover may lose data but
  // must not create two primaries, so it overrides this check only after the leader has released the key.
  const leftOut =
    requested !== name || handover === null ? whyExcludedByFailsafe(name, settings, cluster) : null;
  if (leftOut !== null) return no(leftOut);
  // An operator who names this member accepts the loss of commits (field D37).
  const hasAllCommits =
    syncEligibility(name, situation) !== 'no' ||
    hasShutdownLsn(handover, situation.position) ||
    replacesSyncStandby(situation);
  if (requested !== name && !hasAllCommits && !outgrewSync(situation)) {
    // The reason lists the members of /sync, because their keys may be gone and the operator has to find them.
    const sync = activeSync(situation);
    const named = sync === null ? '' : electors(sync).join(', ');
    return no(
      `this member may lack confirmed commits: synchronous mode allows ${named ? `only ${named}` : 'no member'} to be promoted (see /sync in etcd); ${MANUAL_FAILOVER_ADVICE}`,
    );
  }
  return null;
}

/**
 * With `synchronous_mode: on`, a standby outside `/sync` holds every commit once a standby in `/sync` has disconnected
 * and is not ahead. That standby disconnects only if it will not be promoted itself.
 */
function replacesSyncStandby(situation: CandidateSituation): boolean {
  const { name: own, cluster, peers, position } = situation;
  const sync = activeSync(situation);
  if (sync === null || sync.unreadable === true || !supportsFastForward(own, cluster)) return false;
  // An outdated /sync says nothing about the commits of a later leader.
  if (sync.former !== undefined || syncPredates(position.timeline, sync, cluster)) return false;
  const sameTimeline = peers.filter(
    ({ name, answer }) =>
      answer.known &&
      answer.value.timeline === position.timeline &&
      supportsFastForward(name, cluster),
  );
  const { needed, votes } = ownBallot({ ...situation, peers: sameTimeline }, sync);
  return votes.length >= needed && betterCandidate(situation) === null;
}

function ownBallot(
  { name, peers, position }: CandidateSituation,
  sync: SyncKey,
): ReturnType<typeof ballot> {
  return ballot(name, sync, peers, (theirs) =>
    isAhead({ timeline: theirs.timeline ?? position.timeline, lsn: theirs.position }, position),
  );
}

function behindPrimary({ name, peers, handover }: CandidateSituation): Candidacy | null {
  const primary = livePrimary(peers, handover);
  if (primary !== null)
    return wait(`${primary} is running as a primary or has won the leader race`);
  // A member that the leader did not ask, and that finds no /failsafe, learns of the failsafe promise from its peers.
  const released = [undefined, name, handover?.leader];
  const promised = peers.find(({ told }) => !released.includes(told?.promisedTo));
  return promised === undefined
    ? null
    : wait(
        `${promised.name} has agreed that ${promised.told?.promisedTo} stays the primary in failsafe mode`,
      );
}

/** In a manual failover the operator accepts data loss, so neither lag nor a peer that is ahead stops the candidate. */
function requestedMember(situation: CandidateSituation): Candidacy | null {
  const { requested, name, handover } = situation;
  if (requested === null || (handover === null && isExcludedByFailsafe(requested, situation)))
    return null;
  if (requested === name) return yes('an operator asked for a failover to this member');
  // The candidate could not be promoted and has released the leader key.
  if (requested === handover?.leader && handover.floorLsn === null) return null;
  if (candidateTimedOut(situation)) return null;
  const answer = answerOf(requested, situation);
  return answer !== null && !neverLeads(requested, answer, situation)
    ? wait(`an operator asked for a failover to ${requested}, which is alive`)
    : null;
}

/** A switchover loses nothing: a member behind the shutdown LSN waits while a live member has that LSN (rule F4). */
function behindShutdownLsn(situation: CandidateSituation): Candidacy | null {
  const { handover, position, cluster, settings, peers, name, leaderlessMs } = situation;
  const floor = handover?.floorLsn ?? null;
  if (handover === null || floor === null || position.lsn >= floor) return null;
  const { leader, candidate } = handover;
  // The old leader and its candidate have the shutdown LSN, even if the LSNs that they published are older. In
  // synchronous mode they are not needed: a member that /sync allows has every acknowledged commit.
  const planned =
    ![null, name].includes(candidate) &&
    leaderlessMs <= settings.ttlMs &&
    activeSync(situation) === null;
  const holder = cluster.members.find((member) => {
    if (member.name === name || member.leaseId === null || !mayLead(member)) return false;
    if (
      syncEligibility(member.name, situation) === 'no' ||
      isExcludedByFailsafe(member.name, situation)
    )
      return false;
    if (planned && [leader, candidate].includes(member.name)) return true;
    if (member.name === leader) return false;
    const answer = peers.find((peer) => peer.name === member.name)?.answer;
    const facts = answer?.known === true ? answer.value : null;
    // A member with a failed watchdog never takes the key. One on an older timeline lacks the leader's WAL (rule S6).
    const timeline = facts?.timeline ?? member.timeline ?? Number.POSITIVE_INFINITY;
    if (facts?.watchdogFailed === true || timeline < (handover.timeline ?? 0)) return false;
    return Math.max(facts?.position ?? 0, member.position ?? 0) >= floor;
  });
  if (holder === undefined) return null;
  return wait(
    `this member is at ${formatPosition(position)}, behind the old primary's shutdown LSN ${formatLsn(floor)}, which ${holder.name} has`,
  );
}

/** The head start of a switchover's candidate. The other members do not even query it during this time. */
const NAMED_FIRST_MS = 1000;

/** How long others wait for a candidate that answers but does not take the key: it may be cut off from etcd. */
const NAMED_ALIVE_MS = 5000;

/** The named candidate has not taken the key in time, and this member has the shutdown checkpoint too. */
function candidateTimedOut({ leaderlessMs, handover, position }: CandidateSituation): boolean {
  return leaderlessMs > NAMED_ALIVE_MS && hasShutdownLsn(handover, position);
}

/** Whether another member is the named candidate, has a live member key, and still has its head start. */
export function awaitsNamedCandidate(
  handover: Handover | null,
  cluster: ClusterView,
  name: string,
  leaderlessMs: number,
): boolean {
  const candidate = handover?.candidate ?? null;
  if (candidate === null || candidate === name || leaderlessMs >= NAMED_FIRST_MS) return false;
  return cluster.members.some(
    (member) => member.name === candidate && member.leaseId !== null && mayLead(member),
  );
}

function namedCandidate(situation: CandidateSituation): Candidacy | null {
  const { handover, position, name, cluster, leaderlessMs, settings } = situation;
  const candidate = handover?.candidate ?? null;
  if (candidate === null || leaderlessMs > settings.ttlMs) return null;
  // A member on an older timeline than the leader's does not have the leader's WAL, whatever its LSN (rule S6).
  const onLeaderTimeline = position.timeline >= (handover?.timeline ?? 0);
  if (candidate === name && !onLeaderTimeline) return null;
  // The named candidate still needs votes unless it has the shutdown checkpoint.
  if (candidate === name && needsVotes(situation)) return null;
  if (candidate === name) return yes('the previous leader named this member as the candidate');
  if (isExcludedByFailsafe(candidate, situation)) return null;
  if (awaitsNamedCandidate(handover, cluster, name, leaderlessMs))
    return wait(`${candidate} is the named candidate`);
  const answer = answerOf(candidate, situation);
  // The candidate may have been given the nofailover tag since it was named.
  if (answer === null || neverLeads(candidate, answer, situation)) return null;
  if (candidateTimedOut(situation)) return null;
  return wait(`${candidate} is the named candidate and is reachable`);
}

/** A member with the shutdown checkpoint has every commit. Any other member may need the votes of `/sync`. */
function needsVotes({ name, settings, cluster, handover, position }: CandidateSituation): boolean {
  if (syncEligibility(name, { settings, cluster }) !== 'by votes') return false;
  return !hasShutdownLsn(handover, position);
}

function tooFewVotes(situation: CandidateSituation): Candidacy | null {
  const sync = activeSync(situation);
  if (sync === null || !needsVotes(situation)) return null;
  const { needed, votes, missing } = ownBallot(situation, sync);
  if (votes.length >= needed) return null;
  const lacking = needed - votes.length;
  const condition =
    lacking === 1
      ? 'one more synchronous member must report that it has no later WAL'
      : `${lacking} more synchronous members must report that they have no later WAL`;
  // With that many standbys answering, the election needs only time, and an override could lose commits.
  const answering = situation.peers.filter(
    ({ name, answer }) =>
      answer.known && answer.value.inRecovery && isSynchronous(name, situation.cluster),
  );
  const soon =
    answering.length >= needed && situation.leaderlessMs <= awaitOthersMs(situation.settings.ttlMs);
  return wait(
    `this member may lack confirmed commits: ${condition}, but ${missing.join(', and ')}${soon ? '' : `; ${MANUAL_FAILOVER_ADVICE}`}`,
  );
}

/**
 * Applies `maximum_lag_on_failover` to this member's current LSN. An LSN that it published before the leader failed
 * could exclude every member forever (field D34).
 */
function lagging({
  cluster,
  position,
  settings,
  handover,
  name,
  peers,
}: CandidateSituation): Candidacy | null {
  // A member that /sync allows has every acknowledged commit, however much more WAL was written.
  if (activeSync({ settings, cluster }) !== null) return null;
  const floor = handover?.floorLsn ?? null;
  if (handover?.candidate === name || (floor !== null && position.lsn >= floor)) return null;
  const optime = cluster.status.optime;
  const mayBeOlder =
    cluster.replaced !== undefined || ledWithoutPublishing(name, position, cluster);
  if (optime === null || (mayBeOlder && isOnOlderTimeline(optime, position, peers))) return null;
  const lag = optime - position.lsn;
  if (lag <= settings.maximumLagOnFailover) return null;
  return wait(
    `this member is ${lag} bytes behind the leader's last published LSN, more than maximum_lag_on_failover ${settings.maximumLagOnFailover}; ${MANUAL_FAILOVER_ADVICE}`,
  );
}

/** Whether this member was promoted last and `/status` was written before its election. */
function ledWithoutPublishing(
  name: string,
  own: Position,
  { timelines, status }: ClusterView,
): boolean {
  if (timelines === null || status.modRevision === undefined) return false;
  // Reacquiring the key rewrites the reservations too. The member's own slot then shows that it published this LSN.
  if (status.slots[slotName(name)] === status.optime) return false;
  const [claimed, winner] = timelines.claims.at(-1) ?? [];
  return winner === name && claimed === own.timeline && status.modRevision < timelines.modRevision;
}

/**
 * Whether the LSN in `/status` belongs to an older timeline, as after a restore of etcd or when a leader failed before
 * it published. A peer on that timeline has the LSN but cannot be promoted, so waiting for it would never end.
 */
function isOnOlderTimeline(
  optime: number,
  { timeline: own }: Position,
  peers: readonly PeerFacts[],
): boolean {
  return peers.some(({ answer }) => {
    if (!answer.known) return false;
    const { timeline, position } = answer.value;
    return timeline !== null && timeline < own && position >= optime;
  });
}

function behindPeer(situation: CandidateSituation): Candidacy | null {
  const { name, position, cluster, peers, settings, handover } = situation;
  const patientMs = Math.min(settings.ttlMs, NAMED_ALIVE_MS);
  const first = situation.leaderlessMs <= patientMs ? patroniSwitchoverCandidate(cluster) : null;
  for (const peer of peers) {
    const answer = answerOf(peer.name, situation);
    if (answer === null || neverLeads(peer.name, answer, situation)) continue;
    if (isExcludedByFailsafe(peer.name, situation)) continue;
    // A leader that released the key without a shutdown LSN cannot run a primary.
    if (peer.name === handover?.leader && handover.floorLsn === null) continue;
    // The old leader may be ahead only by WAL that was never acknowledged.
    const { tags, position: lsn, timeline } = answer;
    const theirs = { timeline: timeline ?? position.timeline, lsn };
    const sync = activeSync(situation);
    const unnamed = syncEligibility(peer.name, situation) === 'no' || peer.name === sync?.leader;
    if (unnamed && !isAfterSync(theirs.timeline, situation)) continue;
    if (!isComparableTimeline(theirs.timeline, situation)) continue;
    // With quorum 0, this member votes only by disconnecting for a peer that is ahead. That peer cannot win a tie.
    const cannotWinTie =
      syncEligibility(peer.name, situation) === 'by votes' && activeSync(situation)?.quorum === 0;
    if (isAhead(theirs, position)) {
      const why = `${peer.name} is ahead at ${formatPosition(theirs)}, this member is at ${formatPosition(position)}`;
      const moving = cannotWinTie || theirs.timeline === position.timeline;
      return { eligible: false, why, waiting: true, ...(moving && { behind: peer.name }) };
    }
    const equal = theirs.timeline === position.timeline && theirs.lsn === position.lsn;
    if (equal && peer.name === first)
      return wait(`${peer.name} is the switchover candidate and has the same LSN`);
    if (cannotWinTie) continue;
    // The wait for a higher priority is bounded, because that peer may know of a /sync that excludes it.
    const preferred =
      tags.failoverPriority > settings.tags.failoverPriority &&
      missingOn(peer.name, cluster) <= missingOn(name, cluster) &&
      isSuspect(peer.name, cluster) <= isSuspect(name, cluster) &&
      !isHeldBack(answer.replay?.obstacle);
    if (equal && name !== first && preferred && situation.leaderlessMs <= 2 * settings.ttlMs) {
      return wait(
        `${peer.name} has the same LSN and the higher failover_priority ${tags.failoverPriority}`,
      );
    }
  }
  return null;
}

/**
 * Waits briefly for a member that has a live lease and may have more WAL, but whose daemon does not answer. The same
 * applies to a member that answers but has not read etcd for a long time, since it may use a longer ttl.
 */
function behindSilentPeer(situation: CandidateSituation): Candidacy | null {
  const { position, cluster, peers, name, leaderlessMs, settings, handover } = situation;
  if (leaderlessMs > awaitOthersMs(settings.ttlMs) || activeSync(situation) !== null) return null;
  const starting = startingPeerOnLaterTimeline(position, cluster, peers);
  if (starting !== null)
    return wait(`${starting} may be on a later timeline, and its PostgreSQL is not up yet`);
  const silent = cluster.members.find((member) => {
    // The member that released the leader key is not waited for.
    if (member.name === name || member.name === handover?.leader) return false;
    if (!mayLead(member) || isExcludedByFailsafe(member.name, situation)) return false;
    const answer = peers.find((peer) => peer.name === member.name)?.answer;
    if (answer === undefined || answerOf(member.name, situation) !== null) return false;
    if (answer.known && neverLeads(member.name, answer.value, situation)) return false;
    const { timeline, position: lsn } = answer.known ? answer.value : member;
    if (lsn === null) return false;
    const theirs = { timeline: timeline ?? position.timeline, lsn };
    return isComparableTimeline(theirs.timeline, situation) && isAhead(theirs, position);
  });
  if (silent === undefined) return null;
  return peers.some((peer) => peer.name === silent.name && peer.answer.known)
    ? wait(`${silent.name} is ahead and may still reconnect to etcd`)
    : wait(`${silent.name} does not answer but published an LSN ahead of this member`);
}

/**
 * After an etcd outage all member keys may be gone, so the first member to return does not see those with more WAL. A
 * member that knows it lacks WAL waits for a limited time after it found the leader key free. A member that has just
 * registered waits briefly in any case, because an etcd that loses or refuses writes delays every member's key.
 */
function behindAbsentMember(situation: CandidateSituation): Candidacy | null {
  const { position, cluster, name, leaderlessMs, memberMs, settings, handover } = situation;
  if (activeSync(situation) !== null) return null;
  const patient = leaderlessMs <= awaitOthersMs(settings.ttlMs);
  const promoted = clusterTimeline(cluster.history) ?? 0;
  if (patient && position.timeline < promoted)
    return wait(
      `this member is at ${formatPosition(position)}, and others may be on timeline ${promoted}`,
    );
  const { optime } = cluster.status;
  const left = handover?.leader ?? cluster.timelines?.claims.at(-1)?.[1] ?? '';
  const here = [...cluster.members.map((member) => member.name), name, left];
  const absent = absentSlots(cluster, here);
  if (patient && absent.length > 0 && optime !== null && position.lsn < optime)
    return wait(
      `this member is at ${formatPosition(position)}, behind the leader's last published LSN ${formatLsn(optime)}, and ${absent.join(', ')} may return with the missing WAL`,
    );
  const coming = memberMs < COMING_BACK_MS ? [...absent, ...unansweringLastLeader(situation)] : [];
  return coming.length > 0
    ? wait(
        `this member has just registered in etcd; waiting briefly for ${coming.join(', ')}, which may be ahead`,
      )
    : null;
}

/** The last leader, if it does not answer. It may be restarting as a standby, with WAL that no other member has. */
function unansweringLastLeader({
  cluster,
  name,
  peers,
  handover,
}: CandidateSituation): readonly string[] {
  const last = cluster.timelines?.claims.at(-1)?.[1] ?? name;
  const heard = peers.some((peer) => peer.name === last && peer.answer.known);
  return last === name || last === handover?.leader || heard ? [] : [last];
}
