/** Predicts the leader race that would follow the loss of the leader, by running each member's candidacy check. */

import { rememberLeader, validHandover } from '../memory/last-leader.ts';
import type { Memory } from '../model/memory.ts';
import type { ClusterView, PeerFacts } from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { awaitOthersMs } from '../model/timing.ts';
import { memberNamed } from '../situation.ts';
import { newestSync } from '../sync/eligibility.ts';
import { answerOf, type Candidacy, type CandidateSituation, no, yes } from './candidacy.ts';
import { candidacy, fastForwardSource, MANUAL_FAILOVER_ADVICE } from './candidates.ts';
import { requestedFailover, requestedInPause } from './requested-candidate.ts';

export interface Forecast {
  /** Null: no member would be promoted. In a tie, the first by name. */
  readonly winner: string | null;
  /** Every member that would try to acquire the leader key. The fastest gets it. */
  readonly contenders: readonly string[];
  /** Every member but the leader, sorted by name. */
  readonly members: readonly MemberForecast[];
}

export interface MemberForecast {
  readonly name: string;
  /** It would be promoted unless another member is better. */
  readonly eligible: boolean;
  /** Why it is not eligible, or why another member would win. Null for the winner. */
  readonly reason: string | null;
}

type Answer = Extract<PeerFacts['answer'], { known: true }>['value'];
type Vacancy = Pick<CandidateSituation, 'cluster' | 'settings' | 'peers'> &
  Pick<Memory, 'lastLeader'>;

/** WAL that a busy primary may write between the answers of two members. */
const SAMPLING_BYTES = 1024 * 1024;

/**
 * Without a leader, this predicts the race in progress. What only a member itself knows, such as the result of its
 * pre_promote script, is not considered.
 * @param cluster read before the members were asked
 * @param answers of all members, the leader included
 */
export function forecastFailover(
  cluster: ClusterView,
  settings: Settings,
  answers: readonly PeerFacts[],
): Forecast {
  const current = caughtUp(cluster, answers);
  const vacancy = withoutLeader(cluster, settings, atSameLsn(answers, current));
  const known = [...vacancy.cluster.members, ...vacancy.peers].map(({ name }) => name);
  const names = [...new Set(known)].sort();
  const contendersAt = (ms: number): string[] =>
    names.filter((name) => check(name, vacancy, ms).eligible);
  // Waits for other members run out one after the other, and only delay the result.
  const lastMs = 2 * settings.ttlMs + 1;
  const moments = [0, awaitOthersMs(settings.ttlMs) + 1, settings.ttlMs + 1];
  const decidedMs = moments.find((ms) => contendersAt(ms).length > 0) ?? lastMs;
  const contenders = contendersAt(decidedMs);
  const [winner = null] = contenders;

  const members = names.map((name): MemberForecast => {
    if (name === winner) return { name, eligible: true, reason: null };
    if (contenders.includes(name)) {
      const reason = `tied with ${winner}: either member may win`;
      return { name, eligible: true, reason };
    }
    const alone = check(name, winner === null ? vacancy : withoutRivals(name, vacancy), lastMs);
    const { why } = alone.eligible ? check(name, vacancy, decidedMs) : alone;
    const reason = why
      .replace(`; ${MANUAL_FAILOVER_ADVICE}`, '')
      .replace(
        `${cluster.leader?.name} has no member key`,
        `${cluster.leader?.name} would be the primary that has failed`,
      );
    return { name, eligible: alone.eligible, reason };
  });
  return { winner, contenders, members };
}

/** The candidacy check as `name` would run it, `leaderlessMs` after the leader key expired. */
function check(name: string, vacancy: Vacancy, leaderlessMs: number): Candidacy {
  const { settings, lastLeader } = vacancy;
  const answer = vacancy.peers.find((peer) => peer.name === name)?.answer;
  if (answer === undefined) return no('this member has not been queried');
  if (!answer.known) return no(`this member does not answer: ${answer.why}`);
  const { inRecovery, timeline, position, replay, tags, watchdogFailed } = answer.value;
  if (!inRecovery) return no('PostgreSQL is running as a primary without the leader key');
  if (memberNamed(vacancy.cluster, name) === null) return no('this member has no key in etcd');
  if (vacancy.cluster.full) return no('etcd is out of space and accepts no writes');
  const peers = vacancy.peers.filter((peer) => peer.name !== name);
  const cluster = { ...vacancy.cluster, sync: newestSync(name, vacancy.cluster, peers) };
  const situation: CandidateSituation = {
    name,
    position: { timeline: timeline ?? 0, lsn: position },
    replay,
    peers,
    cluster,
    settings: { ...settings, tags },
    handover: validHandover({ observation: { memory: { lastLeader }, peers }, cluster }),
    requested: settings.paused ? requestedInPause(cluster) : requestedFailover(cluster),
    leaderlessMs,
    unmetShutdownLsnMs: leaderlessMs,
    memberMs: Number.POSITIVE_INFINITY,
    hadRecentEtcdOutage: false,
    promotedHere: [],
    lastLeader,
    watchdogFailure: watchdogFailed ? 'the watchdog cannot be used' : null,
    obstacle: memberNamed(cluster, name)?.tenure?.promotionObstacle,
  };
  const readsEtcd = answerOf(name, { ...situation, peers: vacancy.peers }) !== null;
  if (!readsEtcd) return no('this member cannot read from etcd');
  const source = fastForwardSource(situation);
  return source ? yes(`after a fast-forward from ${source.upstream.name}`) : candidacy(situation);
}

/** The cluster once the leader's keys, the WAL streams and any failsafe agreements have ended. */
function withoutLeader(
  cluster: ClusterView,
  settings: Settings,
  answers: readonly PeerFacts[],
): Vacancy {
  const remains = ({ name }: { readonly name: string }): boolean => name !== cluster.leader?.name;
  const { lastLeader } = rememberLeader(
    { lastLeader: null, leaderlessSince: null },
    { now: 0, name: '', cluster: { known: true, value: cluster } },
    false,
  );
  return {
    settings,
    lastLeader,
    cluster: { ...cluster, leader: null, members: cluster.members.filter(remains) },
    peers: answers.filter(remains).map((peer) => ({
      ...withAnswer(peer, { receiving: false }),
      ...(peer.told && { told: { ...peer.told, promisedTo: undefined } }),
    })),
  };
}

/** The others are put behind `name`. They stay in the cluster, because it may need their quorum votes. */
function withoutRivals(name: string, vacancy: Vacancy): Vacancy {
  const behind = { position: 0, timeline: null };
  const peers = vacancy.peers.map((peer) => (peer.name === name ? peer : withAnswer(peer, behind)));
  return { ...vacancy, peers };
}

/**
 * The standbys that keep up with a running primary. A stalled one drops out as soon as the leader publishes an LSN
 * that it has not received.
 */
function caughtUp(cluster: ClusterView, answers: readonly PeerFacts[]): readonly PeerFacts[] {
  const primary = answers.find(({ name }) => name === cluster.leader?.name)?.answer;
  const standbyLeader = memberNamed(cluster, cluster.leader?.name ?? '')?.role === 'standby_leader';
  if (!primary?.known || (primary.value.inRecovery && !standbyLeader)) return [];
  const least = Math.max(cluster.status.optime ?? 0, primary.value.position - SAMPLING_BYTES);
  return answers.filter(({ name, answer }) => {
    if (!answer.known || memberNamed(cluster, name)?.replicationState !== 'streaming') return false;
    const { receiving, timeline, position } = answer.value;
    return receiving && timeline === primary.value.timeline && position >= least;
  });
}

/** Under load, the standby that answered last would otherwise appear to be ahead, and replay a moment behind. */
function atSameLsn(answers: readonly PeerFacts[], standbys: readonly PeerFacts[]): PeerFacts[] {
  const positions = standbys.map(({ answer }) => (answer.known ? answer.value.position : 0));
  const position = Math.max(0, ...positions);
  return answers.map((peer) => {
    if (!standbys.includes(peer) || !peer.answer.known) return peer;
    const { replay } = peer.answer.value;
    const lags = replay && (replay.obstacle !== null || replay.bytes > SAMPLING_BYTES);
    return withAnswer(peer, { position, replay: lags ? replay : undefined });
  });
}

function withAnswer(peer: PeerFacts, change: Partial<Answer>): PeerFacts {
  if (!peer.answer.known) return peer;
  return { ...peer, answer: { known: true, value: { ...peer.answer.value, ...change } } };
}
