/** When the leader considers a standby lost, and how long it waits for one to return. */
import { syncStandbysExpectedBack } from '../memory/former-members.ts';
import { hungAfterMs } from '../memory/unresponsive.ts';
import type { Member, Observation, SqlFacts } from '../model/model.ts';
import { nameKey } from '../model/names.ts';
import { describeStreamObstacle } from '../model/stream-obstacle.ts';
import type { UnreachableTimes } from '../model/takeover.ts';
import type { Situation } from '../situation.ts';
import { hasQuorumOfVotes } from '../takeover/votes.ts';
import { includesName } from './quorum.ts';
import { mayConfirm, senderOf, sendersOf } from './standbys.ts';
import { isStalled, lookedAt, type StandbyProgress } from './streaming.ts';

type Named = Pick<Member, 'name'>;

/** How long a disconnected standby stays in `/sync` beside others that confirm, without `takeover_after`. */
const DISCONNECTED_MS = 2000;
/**
 * The same limit for a connected standby that flushes nothing. It is longer, as an overloaded standby can still vote.
 */
const UNRESPONSIVE_MS = 3000;
const DEMOTED_MS = 1000;
/** A member in one of these states does not stream again within seconds. */
const LASTING_STATES: readonly string[] = ['start failed', 'creating replica'];

function progressOf({ memory }: Observation, { name }: Named): StandbyProgress | undefined {
  return memory.streaming.standbys[nameKey(name)];
}

/** The result of the leader's probes, unless a later reply on the replication connection contradicts it. */
function unreachable(observation: Observation, member: Named): UnreachableTimes | null {
  const silent = observation.unreachableStandbys?.[member.name];
  if (silent === undefined) return null;
  const repliedAfter = progressOf(observation, member)?.repliedAfter ?? Number.NEGATIVE_INFINITY;
  return repliedAfter > (silent.heardAt + silent.detectedAt) / 2 ? null : silent;
}

/** The member streams, is reachable, and does not hold up commits. */
export function canConfirm(situation: Situation, sql: SqlFacts, member: Member): boolean {
  const { observation } = situation;
  if (!mayConfirm(situation, member) || senderOf(situation, sql, member) === null) return false;
  const stalled = isStalled(observation.memory.streaming, member.name, lookedAt(observation));
  return !stalled && unreachable(observation, member) === null;
}

/** The member has had WAL to flush for seconds and has flushed none, whether or not commits wait for it. */
export function isUnresponsive(situation: Situation, sql: SqlFacts, member: Member): boolean {
  const { observation } = situation;
  const progress = progressOf(observation, member);
  const flushLsn = senderOf(situation, sql, member)?.flushLsn ?? null;
  if (progress === undefined || flushLsn === null || flushLsn >= (sql.currentLsn ?? 0))
    return false;
  const limitMs = Math.max(UNRESPONSIVE_MS, observation.settings.takeover?.afterMs ?? 0);
  return lookedAt(observation) - progress.movedAt >= limitMs;
}

/** Time since the member could last confirm commits, or since this server became the primary. */
function absentMs(observation: Observation, member: Named): number {
  const progress = progressOf(observation, member);
  const silent = unreachable(observation, member);
  const primarySince = observation.memory.streaming.primarySince ?? observation.now;
  // Probably lost with the old leader, as in the loss of a zone: commits have waited since then.
  if (progress === undefined && silent !== null)
    return lookedAt(observation) - primarySince + takeoverMs(observation);
  const streamingAt = Math.min(progress?.streamingAt ?? 0, silent?.heardAt ?? observation.now);
  return lookedAt(observation) - Math.max(streamingAt, primarySince);
}

/** How long the old leader was silent before this member took over; 0 after another kind of election. */
function takeoverMs({ cluster, postgres: { sql }, settings }: Observation): number {
  if (!cluster.known || !sql.known) return 0;
  const tookOver = cluster.value.takeovers?.some(({ timeline }) => timeline === sql.value.timeline);
  return tookOver ? (settings.takeover?.afterMs ?? 0) : 0;
}

/**
 * A standby that stalled while it was connected, on a machine that the leader's probes reach, is slow rather than lost.
 * It gets as much time as a slow primary does, because dropping it leaves the commits with one copy. So do standbys that
 * may be about to replace this leader, because the fault is its own.
 */
export function getsHangTimeout(observation: Observation, member: Named): boolean {
  const { settings, cluster } = observation;
  // Without takeovers, the leader does not probe its standbys.
  if (settings.takeover === undefined || settings.standbyTimeoutMs === undefined) return false;
  const isSlow = mayBeWell(observation, member) && unreachable(observation, member) === null;
  const isVoting = cluster.known && hasQuorumOfVotes(cluster.value);
  return (isSlow || isVoting) && hungAfterMs(settings) > settings.standbyTimeoutMs;
}

function mayBeWell(observation: Observation, member: Named): boolean {
  const stalled = progressOf(observation, member)?.heldUpCommits === true;
  return stalled || wasLostWithOthers(observation, member);
}

/** Several standbys that run have lost their connections to this primary, so it is the likely cause. */
function wasLostWithOthers(observation: Observation, member: Named): boolean {
  const members = observation.cluster.known ? observation.cluster.value.members : [];
  const lost = members.filter(
    (one) =>
      one.state === 'running' &&
      progressOf(observation, one)?.gone &&
      absentMs(observation, one) < hungAfterMs(observation.settings),
  );
  return lost.length > 1 && lost.some(({ name }) => name === member.name);
}

/** How much longer commits may wait for the member. */
export function waitLeftMs(observation: Observation, member: Named): number {
  const { settings } = observation;
  const timeoutMs = settings.standbyTimeoutMs ?? settings.ttlMs / 2;
  const sinceMs = absentMs(observation, member);
  if (getsHangTimeout(observation, member)) return hungAfterMs(settings) - sinceMs;
  const silent = unreachable(observation, member);
  if (silent === null || !mayBeWell(observation, member)) return timeoutMs - sinceMs;
  // On a lossy link the probes fail now and then. Only a silence of the whole timeout ends the longer wait.
  const silentMs = lookedAt(observation) - silent.heardAt;
  return Math.min(timeoutMs - silentMs, Math.max(timeoutMs, hungAfterMs(settings)) - sinceMs);
}

/** Whether commits should wait for a member that cannot confirm them now. */
export function isWorthWaitingFor(observation: Observation, member: Member): boolean {
  return !cannotStream(member) && waitLeftMs(observation, member) > 0;
}

function cannotStream({ tenure, state }: Member): boolean {
  return tenure?.streamObstacle !== undefined || LASTING_STATES.includes(state);
}

/** Standbys of `/sync` whose member keys are briefly missing. */
export function awaitedWithoutKey({ observation, cluster }: Situation): readonly Named[] {
  const bounded = observation.settings.standbyTimeoutMs !== undefined;
  return syncStandbysExpectedBack(observation, cluster).filter(
    (member) => !bounded || waitLeftMs(observation, member) > 0,
  );
}

/** The members that commits wait for when no standby confirms them. */
export function expectedStandbys(situation: Situation): readonly Named[] {
  const { observation, cluster } = situation;
  const away = cluster.members
    .filter((member) => mayConfirm(situation, member) && !staysStopped(observation, member))
    .filter(
      (member) => isWorthWaitingFor(observation, member) && !wasLostEarlier(situation, member),
    );
  return [...away, ...awaitedWithoutKey(situation)];
}

/** After a switchover, the old primary is stopped for a moment before it starts as a standby. */
function staysStopped(observation: Observation, member: Member): boolean {
  const justDemoted = member.role === 'demoted' && absentMs(observation, member) < DEMOTED_MS;
  return member.state === 'stopped' && !justDemoted;
}

/** The previous leader did not rely on the member, and this one has never reached it. Only its key is left. */
function wasLostEarlier({ observation, cluster }: Situation, member: Member): boolean {
  if (includesName(cluster.sync?.standbys ?? [], member.name)) return false;
  return progressOf(observation, member) === undefined && unreachable(observation, member) !== null;
}

/**
 * Standbys of `/sync` that are not among `able`, and stay while enough others confirm. No commit waits for them, but
 * a failover needs their votes, so they stay only long enough to ride out a reconnection.
 */
export function brieflyAbsent(
  situation: Situation,
  sql: SqlFacts,
  able: readonly Member[],
): string[] {
  const { observation, cluster } = situation;
  const justLeft = (member: Named): boolean =>
    absentMs(observation, member) < (observation.settings.takeover?.afterMs ?? DISCONNECTED_MS);
  const stays = (member: Member): boolean => {
    if (!mayConfirm(situation, member) || member.state === 'stopped' || cannotStream(member))
      return false;
    if (unreachable(observation, member) !== null) return false;
    return senderOf(situation, sql, member) === null
      ? justLeft(member)
      : !isUnresponsive(situation, sql, member);
  };
  const missing = cluster.members.filter(
    (member) => includesName(cluster.sync?.standbys ?? [], member.name) && !able.includes(member),
  );
  return [
    ...missing.filter(stays),
    ...syncStandbysExpectedBack(observation, cluster).filter(justLeft),
  ].map(({ name }) => name);
}

/** Lists the members for the log, each with the reason why it confirms no commits. */
export function describeAbsent(
  situation: Situation,
  sql: SqlFacts,
  members: readonly Named[],
): string {
  return members.map(({ name }) => `${name} (${whyAbsent(situation, sql, name)})`).join(', ');
}

function whyAbsent(situation: Situation, sql: SqlFacts, name: string): string {
  const member = situation.cluster.members.find((one) => one.name === name);
  if (member === undefined) return 'no member key';
  if (unreachable(situation.observation, member) !== null) return 'unreachable';
  const { streamObstacle, replay } = member.tenure ?? {};
  if (streamObstacle) return describeStreamObstacle(streamObstacle, replay);
  if (member.state !== 'running') return member.state;
  if (senderOf(situation, sql, member) !== null) return 'connected, but not flushing WAL';
  if (replay) return describeStreamObstacle('replay', replay);
  return sendersOf(sql, name).length > 0 ? 'catching up' : 'not connected';
}
