/**
 * Who may be promoted, and why not. One function for the race, for switchover and for explaining
 * (contract 5.9; rules F4, S6; field D26, D34, D44).
 */

import { COMING_BACK_MS } from '../memory/former-members.ts';
import { clusterTimeline, isAhead, type Position } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { ClusterView, Handover, PeerFacts, SyncKey } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { awaitOthersMs } from '../model/timing.ts';
import { absentSlots } from '../slots/slots.ts';
import { withRemoteTimelines } from '../standby-cluster/promotion.ts';
import {
  activeSync,
  ballot,
  electors,
  holdsEnd,
  isBefore,
  isSynchronous,
  vouched,
} from '../sync/eligibility.ts';
import { startingHeir } from '../timeline/reservations.ts';
import { counts, isAfterSync, unrecordedTimeline } from '../timeline/unrecorded.ts';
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
import { isLeftOut, whyLeftOut } from './failsafe-exclusion.ts';
import { supportsFastForward, type WalSource } from './fast-forward.ts';
import { livePrimary } from './live-primary.ts';
import { awaitBetterCandidate, betterCandidate, furthestPeer } from './preferred.ts';
import { successor } from './requested-candidate.ts';
import { belowUnmetFloor } from './shutdown-lsn.ts';

/** May this node take the free leader key? Rules in order; the first that applies decides. */
export function candidacy(given: CandidateSituation): Candidacy {
  const situation = given.settings.standbyCluster ? withRemoteTimelines(given) : given;
  return (
    barred(situation) ??
    behindPrimary(situation) ??
    requestedMember(situation) ??
    unrecordedTimeline(situation) ??
    belowFloor(situation) ??
    belowUnmetFloor(situation) ??
    namedCandidate(situation) ??
    tooFewVotes(situation) ??
    lagging(situation) ??
    behindPeer(situation) ??
    behindSilentPeer(situation) ??
    behindAbsentMember(situation) ??
    awaitBetterCandidate(situation) ??
    yes(`at ${at(situation.position)}, no reachable candidate is ahead`)
  );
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

/** What an operator can do who knows more than any member. */
export const OVERRIDE =
  'if the members with more WAL are permanently lost, a manual failover to a named member overrides this';

function barred(situation: CandidateSituation): Candidacy | null {
  const { settings, cluster, name, handover, requested, watchdogFailure } = situation;
  if (watchdogFailure !== null) return no(`watchdog.mode is required, and ${watchdogFailure}`);
  // In pause only what an operator asked for is done, and by nobody else (contract 5.9).
  const given = handover?.candidate === name && handover.leader !== name;
  if (settings.paused && requested !== name && !given) return no('the cluster is paused');
  if (staysOutOfRace(settings.tags)) {
    return no('the nofailover tag is set');
  }
  // The leader may be going on without the store, and has asked everybody but this member (contract 5.9a). An
  // operator may take losses upon himself, not two primaries: his word counts when the leader has stopped.
  const leftOut =
    requested !== name || handover === null ? whyLeftOut(name, settings, cluster) : null;
  if (leftOut !== null) return no(leftOut);
  // An operator who names this member takes the loss upon himself (contract 5.9c; field D37).
  const vouchedFor =
    vouched(name, situation) !== 'no' ||
    holdsEnd(handover, situation.position) ||
    standsIn(situation);
  if (requested !== name && !vouchedFor && !outgrewSync(situation)) {
    // Their own records may be gone by now: nothing else tells an operator whom to look for.
    const sync = activeSync(situation);
    const named = sync === null ? '' : electors(sync).join(', ');
    return no(
      `this member may lack confirmed commits: synchronous mode allows ${named ? `only ${named}` : 'no member'} to be promoted (see /sync in etcd); ${OVERRIDE}`,
    );
  }
  return null;
}

/**
 * With `synchronous_mode: on`, a standby outside `/sync` holds every commit once a standby in it has disconnected and is
 * not ahead. That one disconnects only if it will not lead itself.
 */
function standsIn(situation: CandidateSituation): boolean {
  const { name: own, cluster, peers, position } = situation;
  const sync = activeSync(situation);
  if (sync === null || sync.unreadable === true || !supportsFastForward(own, cluster)) return false;
  // It says nothing about the commits of a later leader.
  if (sync.former !== undefined || isBefore(position.timeline, sync, cluster)) return false;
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
  // Who was not asked, and finds a store without `/failsafe`, hears it from who was (simulator, v1-0-15099).
  const released = [undefined, name, handover?.leader];
  const promised = peers.find(({ told }) => !released.includes(told?.promisedTo));
  return promised === undefined
    ? null
    : wait(
        `${promised.name} has agreed that ${promised.told?.promisedTo} stays the primary in failsafe mode`,
      );
}

/** An operator takes the loss upon himself: neither lag nor a peer that is ahead stands in the way. */
function requestedMember(situation: CandidateSituation): Candidacy | null {
  const { requested, name, handover } = situation;
  if (requested === null || (handover === null && isLeftOut(requested, situation))) return null;
  if (requested === name) return yes('an operator asked for a failover to this member');
  // It could not be promoted, and has given the key back (simulator, s9-0-260).
  if (requested === handover?.leader && handover.floorLsn === null) return null;
  if (hadItsTime(situation)) return null;
  const answer = answerOf(requested, situation);
  return answer !== null && !neverLeads(requested, answer, situation)
    ? wait(`an operator asked for a failover to ${requested}, which is alive`)
    : null;
}

/** A planned hand-over loses nothing: nobody below its end wins while a living member has it (F4). */
function belowFloor(situation: CandidateSituation): Candidacy | null {
  const { handover, position, cluster, settings, peers, name, leaderlessMs } = situation;
  const floor = handover?.floorLsn ?? null;
  if (handover === null || floor === null || position.lsn >= floor) return null;
  const { leader, candidate } = handover;
  // The candidate was seen to have it, and the leader ended there: what they published is older.
  // Whom /sync lets lead has all that was acknowledged without them.
  const planned =
    ![null, name].includes(candidate) &&
    leaderlessMs <= settings.ttlMs &&
    activeSync(situation) === null;
  const holder = cluster.members.find((member) => {
    if (member.name === name || member.leaseId === null || !mayLead(member)) return false;
    if (vouched(member.name, situation) === 'no' || isLeftOut(member.name, situation)) return false;
    if (planned && [leader, candidate].includes(member.name)) return true;
    if (member.name === leader) return false;
    const answer = peers.find((peer) => peer.name === member.name)?.answer;
    const facts = answer?.known === true ? answer.value : null;
    // It never takes the key, whatever it holds; nor does who went another way than the leader hold its end (S6).
    const timeline = facts?.timeline ?? member.timeline ?? Number.POSITIVE_INFINITY;
    if (facts?.watchdogFailed === true || timeline < (handover.timeline ?? 0)) return false;
    return Math.max(facts?.position ?? 0, member.position ?? 0) >= floor;
  });
  if (holder === undefined) return null;
  return wait(
    `this member is at ${at(position)}, behind the old primary's shutdown LSN ${formatLsn(floor)}, which ${holder.name} has`,
  );
}

/** Time that the member which a hand-over names has for itself, ms: the others do not even ask. */
const NAMED_FIRST_MS = 1000;

/** It answers, and has not taken the key by then: it may be cut off from the store (simulator, out3-1058), ms. */
const NAMED_ALIVE_MS = 5000;

/** Whoever was to lead has not taken the key, and nothing is lost with this member, which holds the end too. */
function hadItsTime({ leaderlessMs, handover, position }: CandidateSituation): boolean {
  return leaderlessMs > NAMED_ALIVE_MS && holdsEnd(handover, position);
}

/** Whether somebody else is named, has a living key, and has had less than its time. */
export function awaitsNamed(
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
  // Whoever went another way than the leader is no heir of it, whatever its position says (S6).
  const heir = position.timeline >= (handover?.timeline ?? 0);
  if (candidate === name && !heir) return null;
  // A name is no vote: without the end of a clean shutdown the others have to be asked.
  if (candidate === name && needsVotes(situation)) return null;
  if (candidate === name) return yes('the previous leader named this member as the candidate');
  if (isLeftOut(candidate, situation)) return null;
  if (awaitsNamed(handover, cluster, name, leaderlessMs))
    return wait(`${candidate} is the named candidate`);
  const answer = answerOf(candidate, situation);
  // It may have been tagged since (simulator, ri2-3377).
  if (answer === null || neverLeads(candidate, answer, situation)) return null;
  if (hadItsTime(situation)) return null;
  return wait(`${candidate} is the named candidate and is reachable`);
}

/** Whoever holds the end of a clean shutdown holds everything; others need the votes of `/sync`. */
function needsVotes({ name, settings, cluster, handover, position }: CandidateSituation): boolean {
  if (vouched(name, { settings, cluster }) !== 'by votes') return false;
  return !holdsEnd(handover, position);
}

function tooFewVotes(situation: CandidateSituation): Candidacy | null {
  const sync = activeSync(situation);
  if (sync === null || !needsVotes(situation)) return null;
  const { needed, votes, missing } = ownBallot(situation, sync);
  if (votes.length >= needed) return null;
  const of = `${votes.length} of ${needed} votes${votes.length > 0 ? ` (${votes.join(', ')})` : ''}`;
  // With that many standbys answering, the election needs only time, and an override could lose commits.
  const answering = situation.peers.filter(
    ({ name, answer }) =>
      answer.known && answer.value.inRecovery && isSynchronous(name, situation.cluster),
  );
  const soon =
    answering.length >= needed && situation.leaderlessMs <= awaitOthersMs(situation.settings.ttlMs);
  return wait(
    `only ${of} from members of /sync: ${[...missing, ...(soon ? [] : [OVERRIDE])].join('; ')}`,
  );
}

/**
 * The bound operators set on what may be lost. It is held against this node's own fresh position:
 * one that was published before the leader died would bar everybody for ever (field D34).
 */
function lagging({
  cluster,
  position,
  settings,
  handover,
  name,
  peers,
}: CandidateSituation): Candidacy | null {
  // Whoever /sync lets lead holds everything that was acknowledged, however much more was written.
  if (activeSync({ settings, cluster }) !== null) return null;
  const floor = handover?.floorLsn ?? null;
  if (handover?.candidate === name || (floor !== null && position.lsn >= floor)) return null;
  const optime = cluster.status.optime;
  const mayBeOlder = cluster.replaced !== undefined || ledUnpublished(name, position, cluster);
  if (optime === null || (mayBeOlder && isLeft(optime, position, peers))) return null;
  const lag = optime - position.lsn;
  if (lag <= settings.maximumLagOnFailover) return null;
  return wait(
    `this member is ${lag} bytes behind the leader's last published LSN, more than maximum_lag_on_failover ${settings.maximumLagOnFailover}; ${OVERRIDE}`,
  );
}

/** It was the last to be promoted, and `/status` is from before its election. */
function ledUnpublished(name: string, own: Position, { timelines, status }: ClusterView): boolean {
  if (timelines === null || status.modRevision === undefined) return false;
  // Claims are written again with a key that is taken back: a leader's own slot shows that the position was its own.
  if (status.slots[slotName(name)] === status.optime) return false;
  const [claimed, winner] = timelines.claims.at(-1) ?? [];
  return winner === name && claimed === own.timeline && status.modRevision < timelines.modRevision;
}

/**
 * A backup of the store brings back a position of before, and a leader that falls before it has published leaves that of
 * its predecessor. Who has it is here, on an older timeline, and cannot lead for that: nobody ever could (simulator,
 * sm2-1350, x25-3633).
 */
function isLeft(optime: number, { timeline: own }: Position, peers: readonly PeerFacts[]): boolean {
  return peers.some(({ answer }) => {
    if (!answer.known) return false;
    const { timeline, position } = answer.value;
    return timeline !== null && timeline < own && position >= optime;
  });
}

function behindPeer(situation: CandidateSituation): Candidacy | null {
  const { name, position, cluster, peers, settings, handover } = situation;
  const patientMs = Math.min(settings.ttlMs, NAMED_ALIVE_MS);
  const first = situation.leaderlessMs <= patientMs ? successor(cluster) : null;
  for (const peer of peers) {
    const answer = answerOf(peer.name, situation);
    if (answer === null || neverLeads(peer.name, answer, situation)) continue;
    if (isLeftOut(peer.name, situation)) continue;
    // Who gave the lease away without a floor has said that it cannot lead.
    if (peer.name === handover?.leader && handover.floorLsn === null) continue;
    // The former leader may have written more than was ever acknowledged (contract 5.9b).
    const { tags, position: lsn, timeline } = answer;
    const theirs = { timeline: timeline ?? position.timeline, lsn };
    const sync = activeSync(situation);
    const unnamed = vouched(peer.name, situation) === 'no' || peer.name === sync?.leader;
    if (unnamed && !isAfterSync(theirs.timeline, situation)) continue;
    if (!counts(theirs.timeline, situation)) continue;
    // Where `/sync` counts no votes, members give them only to who is ahead: standing still (simulator, syD-198).
    const unheard =
      vouched(peer.name, situation) === 'by votes' && activeSync(situation)?.quorum === 0;
    if (isAhead(theirs, position)) {
      const why = `${peer.name} is ahead at ${at(theirs)}, this member is at ${at(position)}`;
      const moving = unheard || theirs.timeline === position.timeline;
      return { eligible: false, why, waiting: true, ...(moving && { behind: peer.name }) };
    }
    const equal = theirs.timeline === position.timeline && theirs.lsn === position.lsn;
    if (equal && peer.name === first)
      return wait(`${peer.name} is the switchover candidate and has the same LSN`);
    if (unheard) continue;
    // A preference alone, and that one may know of a `/sync` that keeps it from leading (simulator, a-3-3-412).
    const preferred =
      tags.failoverPriority > settings.tags.failoverPriority &&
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
 * A member whose lease lives but whose agent does not answer may hold more than we do: it gets a
 * moment, never the whole cluster. So does one that answers and has long not read the store: it may go by a
 * longer ttl than this node (simulator, test-361064).
 */
function behindSilentPeer(situation: CandidateSituation): Candidacy | null {
  const { position, cluster, peers, name, leaderlessMs, settings, handover } = situation;
  if (leaderlessMs > awaitOthersMs(settings.ttlMs) || activeSync(situation) !== null) return null;
  const heir = startingHeir(position, cluster, peers);
  if (heir !== null)
    return wait(`${heir} may be on a later timeline, and its PostgreSQL is not up yet`);
  const silent = cluster.members.find((member) => {
    // Whoever gave the lease away has said that it cannot lead.
    if (member.name === name || member.name === handover?.leader) return false;
    if (!mayLead(member) || isLeftOut(member.name, situation)) return false;
    const answer = peers.find((peer) => peer.name === member.name)?.answer;
    if (answer === undefined || answerOf(member.name, situation) !== null) return false;
    if (answer.known && neverLeads(member.name, answer.value, situation)) return false;
    const { timeline, position: lsn } = answer.known ? answer.value : member;
    if (lsn === null) return false;
    const theirs = { timeline: timeline ?? position.timeline, lsn };
    return counts(theirs.timeline, situation) && isAhead(theirs, position);
  });
  if (silent === undefined) return null;
  return peers.some((peer) => peer.name === silent.name && peer.answer.known)
    ? wait(`${silent.name} is ahead and may still reconnect to etcd`)
    : wait(`${silent.name} does not answer but published an LSN ahead of this member`);
}

/**
 * After an outage of the store every member key may be gone: whoever comes back first sees nobody,
 * though others hold more. Who knows that it lacks something gives them a moment from when it saw that
 * nobody leads; who has just come back, one from when its own key was there, however long ago the
 * leader went: a store that loses requests, or takes no writes, keeps the keys of all away for longer
 * (simulator, test-295).
 */
function behindAbsentMember(situation: CandidateSituation): Candidacy | null {
  const { position, cluster, name, leaderlessMs, memberMs, settings, handover } = situation;
  if (activeSync(situation) !== null) return null;
  const patient = leaderlessMs <= awaitOthersMs(settings.ttlMs);
  const promoted = clusterTimeline(cluster.history) ?? 0;
  if (patient && position.timeline < promoted)
    return wait(`this member is at ${at(position)}, and others may be on timeline ${promoted}`);
  const { optime } = cluster.status;
  const left = handover?.leader ?? cluster.timelines?.claims.at(-1)?.[1] ?? '';
  const here = [...cluster.members.map((member) => member.name), name, left];
  const absent = absentSlots(cluster, here);
  if (patient && absent.length > 0 && optime !== null && position.lsn < optime)
    return wait(
      `this member is at ${at(position)}, behind the leader's last published LSN ${formatLsn(optime)}, and ${absent.join(', ')} may return with the missing WAL`,
    );
  const coming = memberMs < COMING_BACK_MS ? [...absent, ...unheardLeader(situation)] : [];
  return coming.length > 0
    ? wait(
        `this member has just registered in etcd; waiting briefly for ${coming.join(', ')}, which may be ahead`,
      )
    : null;
}

/** Stopped for want of a lease, it starts as a standby now, with what nobody else may have (simulator, rd1-5286). */
function unheardLeader({ cluster, name, peers, handover }: CandidateSituation): readonly string[] {
  const last = cluster.timelines?.claims.at(-1)?.[1] ?? name;
  const heard = peers.some((peer) => peer.name === last && peer.answer.known);
  return last === name || last === handover?.leader || heard ? [] : [last];
}

function at(position: Position): string {
  return `${formatLsn(position.lsn)} on timeline ${position.timeline}`;
}
