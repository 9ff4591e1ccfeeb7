/**
 * Rules for a switchover or failover request, which stays in the failover key until it succeeds or fails (field D27,
 * D28, D35, D71).
 */

import { missingOn } from '../election/missing-software.ts';
import { bestContenders, type Contender, withoutLastChoices } from '../election/ranking.ts';
import { isRequestFinished, requestedFailover } from '../election/requested-candidate.ts';
import { slotCopiesOf } from '../election/slot-copies.ts';
import { rankedFailoverCandidates } from '../election/successors.ts';
import { HAS_DAMAGED_DATA, isDamaged } from '../model/damage.ts';
import { whyOutOfRace } from '../model/drain.ts';
import type {
  ClusterView,
  Decision,
  FailoverRequest,
  Job,
  Member,
  PeerFacts,
  Step,
} from '../model/model.ts';
import { describePromotionObstacle, needsRepair } from '../model/promotion-obstacle.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import type { RuleId } from '../model/rules.ts';
import { due, isImmediateSwitchover } from '../model/schedule.ts';
import type { Settings } from '../model/settings.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { walPosition } from '../model/wal-position.ts';
import {
  decision,
  memberNamed,
  type Rule,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { activeSync, isSynchronous } from '../sync/eligibility.ts';

const SOON_MS = 200;

export const switchoverRules: readonly Rule[] = [
  (situation) => (pendingRequest(situation) === null ? null : settled(situation)),
  (situation) => withRequest(situation, dropExpired),
  (situation) => withRequest(situation, refused),
  (situation) => withRequest(situation, requested),
];

/** This member is the running leader and has a confirmed lease. */
export function leadsAndRuns(situation: Situation): boolean {
  const runs = situation.observation.settings.standbyCluster
    ? runsAsStandby(situation)
    : runsAsPrimary(situation);
  return situation.ours && situation.mayWrite && runs;
}

function pendingRequest(situation: Situation): FailoverRequest | null {
  return leadsAndRuns(situation) ? situation.cluster.failover : null;
}

/** Whether the leader is about to shut down its primary on request, or is doing so. */
export function isPrimaryStopping(cluster: ClusterView): boolean {
  const { leader, failover } = cluster;
  if (leader === null) return false;
  const isRequested = failover?.leader === leader.name && isImmediateSwitchover(failover);
  return isRequested || memberNamed(cluster, leader.name)?.state === 'stopping';
}

/** Whether a requested switchover has stopped the primary, and its successor has not yet withdrawn the request. */
export function isPrimaryMoving(cluster: ClusterView | null): boolean {
  if (!cluster?.failover || !isImmediateSwitchover(cluster.failover)) return false;
  const { leader, failover } = cluster;
  return (
    leader?.name !== failover.leader || memberNamed(cluster, leader.name)?.state === 'stopping'
  );
}

type Answer = (situation: Situation, request: FailoverRequest) => Decision | null;

/** Applies `answer` to a request that is due. A scheduled request is not handled while the cluster is paused. */
function withRequest(situation: Situation, answer: Answer): Decision | null {
  const request = pendingRequest(situation);
  if (request === null) return null;
  if (request.scheduledAt === null) return answer(situation, request);
  if (
    situation.observation.settings.paused ||
    due(request.scheduledAt, situation.observation).when === 'later'
  )
    return null;
  return answer(situation, request);
}

function clear(situation: Situation, rule: RuleId, why: string): Decision {
  const step: Step = {
    do: 'clearFailover',
    modRevision: situation.cluster.failover?.modRevision ?? 0,
  };
  return decision(situation.observation, rule, why, [step], SOON_MS);
}

function settled(situation: Situation): Decision | null {
  const { failover, leader } = situation.cluster;
  if (failover === null || leader === null || !isRequestFinished(failover, leader)) return null;
  return clear(
    situation,
    'hand-over.settled',
    'cleaning up the failover key after acquiring the leader lock',
  );
}

function dropExpired(situation: Situation, { scheduledAt }: FailoverRequest): Decision | null {
  if (scheduledAt === null) return null;
  const state = due(scheduledAt, situation.observation);
  return state.when === 'never'
    ? clear(situation, 'hand-over.void', `scheduled switchover dropped: ${state.why}`)
    : null;
}

/** What the leader knows when it considers a request. */
export interface LeaderFacts {
  readonly name: string;
  readonly from: { readonly position: number | null; readonly timeline: number | null };
  readonly cluster: ClusterView;
  readonly settings: Settings;
  readonly peers: readonly PeerFacts[];
}

export function leaderFacts({
  observation: { name, settings, peers },
  cluster,
  sql,
}: Situation): LeaderFacts {
  const from = { position: sql && walPosition(sql), timeline: sql?.timeline ?? null };
  return { name, from, cluster, settings, peers };
}

function refused(situation: Situation, request: FailoverRequest): Decision | null {
  const failed = situation.observation.memory.failedHandover;
  const why =
    failed?.request === request.modRevision
      ? failed.why
      : objection(leaderFacts(situation), request);
  return why === null ? null : clear(situation, 'hand-over.refused', `request refused: ${why}`);
}

/** Why the leader refuses the request. Null: it starts the switchover. */
export function objection(leader: LeaderFacts, request: FailoverRequest): string | null {
  const { name, settings } = leader;
  if (request.leader !== null && request.leader !== name)
    return `${request.leader} is not the leader`;
  if (request.candidate === name) return 'the candidate is the leader already';
  if (settings.paused && request.candidate === null)
    return 'the cluster is paused, so only a named candidate can take over';
  const { able, barred } = candidatesFor(leader, request);
  if (able.length > 0) return null;
  if (barred.length > 0) return `no member can take over: ${barred.join('; ')}`;
  return request.candidate === null
    ? 'the leader is the only member'
    : `there is no member ${request.candidate}`;
}

function requested(situation: Situation, request: FailoverRequest): Decision | null {
  const { able: candidates } = candidatesFor(leaderFacts(situation), request);
  const kind = requestedFailover({ failover: request }) === null ? 'switchover' : 'manual failover';
  const why = `stepping down on request, for a ${kind} to ${request.candidate ?? `the best of ${candidates.join(', ')}`}`;
  const to = { candidates, named: request.candidate, request: request.modRevision };
  return stepDown(situation, 'hand-over.requested', why, to);
}

/** The leader hands its role to one of the candidates, and stays a member. */
export function stepDown(
  situation: Situation,
  rule: RuleId,
  why: string,
  to: Pick<Extract<Job, { kind: 'handover' }>, 'candidates' | 'named' | 'request' | 'degradation'>,
): Decision {
  if (situation.observation.settings.standbyCluster) {
    // A standby leader has no writes to stop, so its PostgreSQL keeps running.
    const { position: floorLsn, timeline } = leaderFacts(situation).from;
    const step: Step = { do: 'resign', floorLsn, timeline, candidate: to.candidates[0] ?? null };
    return decision(situation.observation, rule, why, [step], SOON_MS);
  }
  const job: Job = { kind: 'handover', ...to, thenStandby: true };
  return decision(situation.observation, rule, why, [{ do: 'startJob', job }], SOON_MS);
}

export function candidatesFor(
  { name: leader, from, cluster, settings, peers }: LeaderFacts,
  request: FailoverRequest,
): { readonly able: readonly string[]; readonly barred: readonly string[] } {
  const manual = requestedFailover({ failover: request }) !== null;
  const named = request.candidate === null ? null : memberNamed(cluster, request.candidate);
  // The best candidate comes first, because it wins if several have the shutdown checkpoint at the same time.
  const ordered = rankedFailoverCandidates(cluster, leader, settings);
  const members = cluster.members.filter((member) =>
    request.candidate === null ? member.name !== leader : member === named,
  );
  const found = members.map((member) => ({
    name: member.name,
    problem: candidateProblem(member, peers, from, cluster, settings, manual),
  }));
  const able = found
    .filter(({ problem }) => problem === null)
    .map(({ name }) => name)
    .sort((a, b) => rank(ordered, a) - rank(ordered, b));
  return {
    able: soonest(able, peers, cluster),
    barred: found.flatMap(({ name, problem }) => (problem === null ? [] : [`${name} ${problem}`])),
  };
}

/** A replay backlog of up to this many bytes is normal while the primary writes. */
const USUAL_BACKLOG = 1024 * 1024;

/**
 * The switchover goes to whichever candidate has the shutdown checkpoint first, so those that are slower or lack
 * software are left out. One that has more logical slots stays, because a switchover that would lose a slot is refused.
 */
function soonest(
  names: readonly string[],
  peers: readonly PeerFacts[],
  cluster: ClusterView,
): readonly string[] {
  const answering = names.flatMap((name): Contender[] => {
    const answer = peers.find((peer) => peer.name === name)?.answer;
    if (!answer?.known) return [];
    const { replay, tags } = answer.value;
    const lags = replay && (replay.obstacle !== null || replay.bytes > USUAL_BACKLOG);
    // All of them will have the same WAL, and any of them may lead with it.
    const equal = { lsn: 0, listed: true, fastForwards: false, slotCopies: 0 };
    const missing = missingOn(name, cluster);
    return [{ ...equal, name, missing, priority: tags.failoverPriority, ...(lags && { replay }) }];
  });
  const contenders = withoutLastChoices(answering);
  // Unlike a failover, a switchover can wait for a backlog while the primary serves.
  const replaying = contenders.filter(({ replay }) => !isHeldBack(replay?.obstacle));
  const least = Math.min(...replaying.map(({ missing }) => missing));
  const complete = contenders.filter(({ missing }) => missing <= least);
  const best = bestContenders(complete);
  const soon = complete.filter((one) => one.replay === undefined || best.includes(one));
  const savesSlots = ({ name, replay }: Contender): boolean =>
    !isHeldBack(replay?.obstacle) &&
    soon.every((one) => slotCopiesOf(name, cluster) > slotCopiesOf(one.name, cluster));
  return contenders.filter((one) => soon.includes(one) || savesSlots(one)).map(({ name }) => name);
}

function rank(ordered: readonly string[], name: string): number {
  const index = ordered.indexOf(name);
  return index < 0 ? ordered.length : index;
}

/**
 * Why this member may not take over from a leader at `from`; null if it may. The leader and the member that receives
 * the request use the same check (field D26, D35).
 * @param manual true for a manual failover, which may go to a member that is not synchronous
 */
export function candidateProblem(
  member: Member,
  peers: readonly PeerFacts[],
  from: { readonly position: number | null; readonly timeline: number | null },
  cluster: ClusterView,
  settings: Settings,
  manual: boolean,
): string | null {
  const { tags } = member;
  if (staysOutOfRace(tags)) return whyOutOfRace(cluster, member.name, tags.raw);
  const obstacle = member.tenure?.promotionObstacle;
  if (needsRepair(obstacle)) return describePromotionObstacle(obstacle);
  // Between two damaged members, only the operator can tell which damage hurts less.
  const leavesSoundData = !isDamaged(memberNamed(cluster, cluster.leader?.name ?? ''));
  if (isDamaged(member) && leavesSoundData && !manual) return HAS_DAMAGED_DATA;
  const answer = peers.find((peer) => peer.name === member.name)?.answer;
  if (answer === undefined) return 'has not been queried';
  if (!answer.known) return `does not answer: ${answer.why}`;
  const { inRecovery, position, timeline, watchdogFailed } = answer.value;
  if (staysOutOfRace(answer.value.tags))
    return whyOutOfRace(cluster, member.name, answer.value.tags.raw);
  if (!inRecovery) return 'runs as a primary already';
  if (watchdogFailed) return 'cannot use its required watchdog';
  if (timeline !== null && from.timeline !== null && timeline !== from.timeline)
    return `is on timeline ${timeline}, the leader on ${from.timeline}`;
  const lag = from.position === null ? 0 : from.position - position;
  if (lag > settings.maximumLagOnFailover)
    return `is ${lag} bytes behind, more than maximum_lag_on_failover ${settings.maximumLagOnFailover}`;
  const bySync = activeSync({ settings, cluster }) !== null;
  if (bySync && !manual && !isSynchronous(member.name, cluster))
    return 'is not a synchronous standby';
  return null;
}
