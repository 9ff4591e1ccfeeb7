/**
 * Builds one Observation: asks the store, the local server and, where a decision needs them, the
 * peers and the leader's server. Everything is bounded; what gives no answer is unknown (rule S4).
 */

import { type Clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { withTold } from '../../core/dcs-reset/peer-reports.ts';
import { hasLapsed, isNewStore } from '../../core/dcs-reset/restored.ts';
import { awaitsNamed } from '../../core/election/candidates.ts';
import { vanishedMembers, withElected, withoutKey } from '../../core/memory/former-members.ts';
import { validHandover } from '../../core/memory/last-leader.ts';
import { answeredFor } from '../../core/memory/leader-answers.ts';
import type { HistoryEntry } from '../../core/model/history.ts';
import type { Memory } from '../../core/model/memory.ts';
import type {
  ClusterView,
  FailoverRequest,
  FailsafePromise,
  JobState,
  Known,
  LeaseFacts,
  LocalRequest,
  Observation,
  PeerFacts,
  PostgresFacts,
  ScheduledRestart,
  UpstreamFacts,
} from '../../core/model/model.ts';
import { due } from '../../core/model/schedule.ts';
import type { Settings } from '../../core/model/settings.ts';
import { standbyLsn } from '../../core/model/wal-position.ts';
import { isStranded } from '../../core/replica/compare-wal.ts';
import { LOST_WAY_MS } from '../../core/replica/following.ts';
import { memberNamed, upstreamOf } from '../../core/situation.ts';
import { activeSync, vouched } from '../../core/sync/eligibility.ts';
import { hasQuorumOfVotes } from '../../core/takeover/votes.ts';
import type { Peers } from '../../peers/peers.ts';
import { BRIEFLY_MS, type Postgres } from '../../postgres/postgres.ts';
import type { Store } from '../../store/store.ts';
import type { PartialObservation } from './partial-observation.ts';
import { isHeard, needsRecheck, recheckPrimary } from './recheck-primary.ts';
import { askRemote, needsRemote } from './remote.ts';
import { QueryAbandoned, unanswered } from './unanswered.ts';

const PEER_TIMEOUT_MS = 2000;
const UPSTREAM_TIMEOUT_MS = 2000;
/** For members whose keys are gone with the leader's: most times their machines have fallen, and clients wait. */
const VANISHED_MS = { least: 200, most: 1000 };
/** A request over TLS needs up to this many; the read from etcd shows how long one may take. */
const ROUND_TRIPS = 5;
/** Longer than PostgreSQL and the peers are waited for: then other answers are of the past, ms. */
export const OUTDATED_MS = 3000;
/** While a leader is being promoted it is asked again and again, and each connection costs it a process, ms. */
const KEEP_MS = 2000;
/**
 * For the leader's answer while the server here is stopped, ms. A daemon that has just begun has news all the time, and
 * each further look searches the WAL again; no election is won without a start, which takes longer.
 */
const DESPITE_NEWS_MS = 100;

export interface Sources {
  readonly clock: Clock;
  readonly store: Store;
  readonly postgres: Postgres;
  readonly peers: Peers;
}

/** One linearizable read and one round of questions to PostgreSQL, at the same time. */
export async function look(sources: Sources, settings: Settings): Promise<PartialObservation> {
  const since = sources.clock.now();
  const [view, server] = await Promise.all([readCluster(sources, settings), askServer(sources)]);
  // The daemon may have stood still: what the store said before must not explain what PostgreSQL did since (rd0-21246).
  const outdated = view.known && sources.clock.now() - since >= OUTDATED_MS;
  const cluster = outdated ? await readCluster(sources, settings) : view;
  return { since, now: sources.clock.now(), cluster, ...server };
}

async function askServer(
  sources: Sources,
): Promise<Pick<PartialObservation, 'postgres' | 'silentAt'>> {
  const postgres = await sources.postgres.observe({ searchWalEnd: false });
  return isHeard(postgres) ? { postgres } : { postgres, silentAt: sources.clock.now() };
}

async function readCluster(
  { store, clock }: Sources,
  settings: Settings,
): Promise<Known<ClusterView>> {
  try {
    const value = await within(
      clock,
      settings.retryTimeoutMs + 100,
      'reading from etcd',
      store.read(),
    );
    return { known: true, value };
  } catch (error) {
    return { known: false, why: messageOf(error) };
  }
}

export interface Frame {
  readonly name: string;
  readonly settings: Settings;
  readonly lease: LeaseFacts;
  readonly job: JobState | null;
  readonly request: LocalRequest | null;
  readonly scheduledRestart: ScheduledRestart | null;
  readonly promise: FailsafePromise | null;
  readonly unreachable?: Observation['unreachable'];
  readonly unreachableStandbys?: Observation['unreachableStandbys'];
  readonly stopping: boolean;
  readonly watchdogFailure: string | null;
  readonly memory: Memory;
}

/**
 * The second half: questions that only some situations need.
 * @param news aborts when there is a reason to look again
 */
export async function complete(
  sources: Sources,
  observation: PartialObservation,
  frame: Frame,
  news?: AbortSignal,
): Promise<Observation> {
  const cluster = observation.cluster.known ? observation.cluster.value : null;
  const busy = frame.job !== null && frame.job.outcome === null;
  const begun = sources.clock.now();
  const matter =
    cluster !== null &&
    !busy &&
    peersMatter(cluster, observation, frame, sources.clock.wall().getTime());
  const ask = async (): Promise<readonly PeerFacts[]> =>
    matter ? askPeers(sources, cluster, observation, frame) : [];
  const whole = async (): Promise<PostgresFacts> => {
    const facts = needsRecheck(observation, frame)
      ? await recheckPrimary(sources, observation)
      : observation.postgres;
    return busy ? facts : await withWalEnd(sources, cluster, facts, frame);
  };
  const server = whole();
  const [answers, ofLeader, vanished, postgres] = await Promise.all([
    ask(),
    // The leader is asked whether it has what is found here.
    server.then((facts) => askUpstream(sources, cluster, facts, frame, news)),
    askLease(sources, cluster, frame),
    server,
  ]);
  const { upstream, remote } = needsRemote(cluster, postgres, frame, begun)
    ? await withRemote(sources, cluster, postgres, frame, ofLeader, news)
    : { upstream: ofLeader, remote: undefined };
  const ownHistory = upstream.known ? await historyOf(sources, postgres) : null;
  // Once: the daemon may have stood still, and who was silent then may hold more (simulator, ra0-20877).
  const peers = sources.clock.now() - begun < OUTDATED_MS ? answers : await ask();
  // Answers took time: deadlines must be compared with now, not with the beginning of the look.
  return Object.freeze({
    ...frame,
    now: sources.clock.now(),
    wallNow: sources.clock.wall().getTime(),
    cluster: observation.cluster,
    postgres,
    peers,
    upstream,
    ...(remote && { remote }),
    ...(ownHistory && { ownHistory }),
    ...vanished,
  });
}

/**
 * In a race, and for a leader that is asked to hand over: a candidate is judged by fresh facts (F3).
 * Who was named by the leader that stopped, and holds everything it had, need not ask (F4): the
 * others can say nothing that would change it, and one that hangs would hold up the promotion. So it
 * is with everything that was acknowledged, where `/sync` says that it has that by itself. Nor
 * does anybody else while the named one has its time: answering would keep it from promoting.
 */
function peersMatter(
  cluster: ClusterView,
  { now, postgres: { sql } }: PartialObservation,
  { name, memory, settings, lease }: Frame,
  wallNow: number,
): boolean {
  const { leader, failover } = cluster;
  // A key of an earlier life, or of before an outage, may come from a backup of the store, and others may have led since.
  const doubtful = hasLapsed({ memory, lease }) || !lease.holdsLeaderKey;
  if (leader?.name === name && doubtful && (!sql.known || sql.value.inRecovery)) return true;
  if (leader !== null)
    return leader.name === name && failover !== null && isNear(failover, wallNow, settings);
  const { lastLeader, leaderlessSince } = memory;
  const handover = validHandover({ observation: { memory }, cluster });
  if (isNewStore(memory, now, settings.ttlMs)) return true;
  if (lastLeader !== null && lastLeader.name !== handover?.leader) return true;
  const leaderlessMs = now - (leaderlessSince ?? now);
  if (failover === null && awaitsNamed(handover, cluster, name, leaderlessMs)) return false;
  const floor = handover?.floorLsn ?? null;
  if (handover?.candidate !== name || !sql.known) return true;
  const { inRecovery } = sql.value;
  const view = { settings, cluster };
  const holds = activeSync(view) !== null && vouched(name, view) === 'alone';
  if (floor === null) return failover !== null || !inRecovery || !holds;
  return !inRecovery || standbyLsn(sql.value) < floor;
}

/** More than a look takes, ms. */
const NEAR_MS = 15_000;

/** One member that gives no answer holds each look up for seconds: not for a switchover that is hours away. */
function isNear({ scheduledAt }: FailoverRequest, wallNow: number, settings: Settings): boolean {
  if (scheduledAt === null) return true;
  const state = due(scheduledAt, { wallNow, settings });
  return state.when !== 'later' || state.inMs < NEAR_MS;
}

async function askPeers(
  { peers, clock }: Sources,
  cluster: ClusterView,
  observation: PartialObservation,
  frame: Frame,
): Promise<readonly PeerFacts[]> {
  const { sql } = observation.postgres;
  const requestMs = ROUND_TRIPS * (observation.now - observation.since);
  // Whose key went with an outage of the store may hold more than we do (contract 5.9a).
  const listed = frame.settings.failsafeMode ? (cluster.failsafe ?? {}) : {};
  // A primary takes back its key at once: a member that is down would hold that up (simulator, fd3-901).
  const members = withElected(frame.memory, cluster, clock.now(), frame.settings.ttlMs);
  const former = sql.known && !sql.value.inRecovery ? { ...members, urls: {}, led: {} } : members;
  const urls = new Map(Object.entries({ ...former.urls, ...listed }));
  for (const { name, apiUrl } of cluster.members) if (apiUrl !== null) urls.set(name, apiUrl);
  urls.delete(frame.name);
  const others = [...urls].map(([name, apiUrl]) => ({ name, apiUrl }));
  const away = vanishedMembers(former, cluster, frame.name);
  const [answers, vanished] = await Promise.all([
    peers.ask(others, Math.min(PEER_TIMEOUT_MS, frame.settings.ttlMs / 4)),
    peers.ask(
      away.filter(({ name }) => !urls.has(name)),
      Math.min(VANISHED_MS.most, Math.max(VANISHED_MS.least, requestMs)),
    ),
  ]);
  const now = clock.now();
  const counted = vanished.flatMap((peer) => withoutKey(peer, frame.memory, now));
  return withTold([...answers, ...counted], frame.memory, now);
}

const NOT_ASKED: Known<never> = { known: false, why: 'not asked', code: 'not-queried' };

async function askUpstream(
  { postgres, clock }: Sources,
  cluster: ClusterView | null,
  facts: PostgresFacts,
  frame: Frame,
  news: AbortSignal | undefined,
): Promise<Known<UpstreamFacts>> {
  const leader = cluster?.leader ?? null;
  if (
    cluster === null ||
    leader === null ||
    leader.name === frame.name ||
    !(hasToCompare(facts, frame) || strandedAt(clock.now(), frame) !== null)
  )
    return NOT_ASKED;
  // Waiting for its answer would delay the takeover.
  if (frame.unreachable || hasQuorumOfVotes(cluster))
    return { known: false, why: `${leader.name} is unreachable` };
  const member = memberNamed(cluster, leader.name);
  const upstream = member === null ? null : upstreamOf(member);
  if (upstream === null)
    return { known: false, why: `${leader.name} has not published a usable conn_url` };
  try {
    const walAt = stuckAt(clock.now(), facts, frame);
    // With a connection that is renewed at each look a standby would keep itself from streaming.
    const keepMs = member?.role === 'primary' ? BRIEFLY_MS : KEEP_MS;
    const { walEnd } = facts;
    const found = walEnd.known ? { walEnd: walEnd.value } : {};
    const how = walAt === null ? { keepMs, ...found } : { walAt };
    const answer = postgres.askUpstream(upstream, UPSTREAM_TIMEOUT_MS, how);
    // Who asks for a copy is told what is found: not that something else was new (rule S4).
    const hurried = news !== undefined && frame.request === null;
    if (hurried && facts.postmaster.kind === 'none')
      await within(clock, DESPITE_NEWS_MS, upstream.name, answer).catch(() => undefined);
    return { known: true, value: await (hurried ? orNews(answer, news) : answer) };
  } catch (error) {
    return unanswered(error);
  }
}

/** A replica prefers its leader's answer to anything but the remote primary's. */
async function withRemote(
  sources: Sources,
  cluster: ClusterView | null,
  local: PostgresFacts,
  frame: Frame,
  ofLeader: Known<UpstreamFacts>,
  news: AbortSignal | undefined,
): Promise<Pick<Observation, 'upstream' | 'remote'>> {
  const follows = (cluster?.leader?.name ?? frame.name) !== frame.name;
  const asked = askRemote(sources, {
    servers: frame.memory.standbyCluster?.servers ?? [],
    local,
    systemIdentifier:
      cluster?.initialize.kind === 'initialized' ? cluster.initialize.systemIdentifier : null,
    beforePromotion: !frame.settings.standbyCluster,
    walAt: stuckAt(sources.clock.now(), local, frame),
  });
  try {
    // A start and a promotion depend on the answer; anything else can ask again.
    const hurried = news !== undefined && local.sql.known && frame.settings.standbyCluster;
    if (hurried)
      await within(sources.clock, DESPITE_NEWS_MS, 'the remote cluster', asked).catch(
        () => undefined,
      );
    const { server, facts } = await (hurried ? orNews(asked, news) : asked);
    if (follows && facts.inRecovery) return { upstream: ofLeader };
    return { upstream: { known: true, value: facts }, remote: server };
  } catch (error) {
    return { upstream: follows ? ofLeader : unanswered(error) };
  }
}

/** Null: it is not there, as after a copy, or cannot be read: then numbers and positions have to do. */
async function historyOf(
  { postgres }: Sources,
  { sql, walEnd }: PostgresFacts,
): Promise<readonly HistoryEntry[] | null> {
  const timeline = walEnd.known ? walEnd.value.timeline : sql.known ? sql.value.timeline : null;
  if (timeline === null) return null;
  return await postgres.history(timeline).then(
    ({ entries }) => entries,
    () => null,
  );
}

/**
 * A leader whose machine has fallen gives no answer, and when its key goes the election waits for nothing else.
 * @throws QueryAbandoned
 */
function orNews<T>(answer: Promise<T>, news: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => reject(new QueryAbandoned(news.reason));
    news.addEventListener('abort', giveUp, { once: true });
    answer.then(resolve, reject).finally(() => news.removeEventListener('abort', giveUp));
    // An answer that is there already comes first.
    if (news.aborted) queueMicrotask(giveUp);
  });
}

function strandedAt(now: number, { memory, job }: Frame): number | null {
  if (job !== null && job.outcome === null) return null;
  return isStranded({ now, memory }) ? (memory.stranded?.lsn ?? null) : null;
}

/** The position after which a standby gets nothing, when it has tried for long enough to ask the leader for that WAL. */
function stuckAt(now: number, { sql }: PostgresFacts, frame: Frame): number | null {
  const { notStreamingSince, leaderAnswers } = frame.memory;
  const answeredMs =
    leaderAnswers === null ? 0 : answeredFor(leaderAnswers, leaderAnswers.name, now);
  const tried = notStreamingSince !== null && answeredMs >= LOST_WAY_MS / 2;
  // One that is to stream from nobody has no use for the answer.
  if (!tried || !sql.known || !sql.value.follows) return strandedAt(now, frame);
  return standbyLsn(sql.value);
}

function hasToCompare(facts: PostgresFacts, frame: Frame): boolean {
  if (frame.job !== null && frame.job.outcome === null) return false;
  if (frame.request?.do === 'reinitialize') return true;
  if (facts.postmaster.kind === 'none')
    return facts.dataDirectory.kind === 'cluster' || facts.interrupted !== null;
  const since = frame.memory.notStreamingSince;
  return since !== null && frame.memory.lastRole === 'replica';
}

/**
 * The end of the local WAL matters only where a stopped server is to follow another's history, and to a leader whose
 * daemon has just begun: its data may have been replaced.
 */
async function withWalEnd(
  { postgres }: Sources,
  cluster: ClusterView | null,
  facts: PostgresFacts,
  frame: Frame,
): Promise<PostgresFacts> {
  const leader = cluster?.leader ?? null;
  const stopped =
    facts.postmaster.kind === 'none' &&
    facts.dataDirectory.kind === 'cluster' &&
    facts.orphans === 0;
  const leads = leader?.name === frame.name && frame.memory.lastRole !== null;
  const compared = frame.settings.standbyCluster ? cluster !== null : leader !== null && !leads;
  if (!stopped || !compared || facts.interrupted !== null) return facts;
  return postgres.observe({ searchWalEnd: true });
}

const LEASE_NOT_ASKED = { vanishedLeaseMs: NOT_ASKED, vanishedTtlMs: 0 };

async function askLease(
  { store }: Sources,
  cluster: ClusterView | null,
  { name, lease, memory }: Frame,
): Promise<Pick<Observation, 'vanishedLeaseMs' | 'vanishedTtlMs'>> {
  if (cluster === null) return LEASE_NOT_ASKED;
  const { leader } = cluster;
  const last = leader ?? memory.lastLeader;
  if (last === null || last.leaseId === null) return LEASE_NOT_ASKED;
  if (leader !== null && (leader.name !== name || lease.holdsLeaderKey)) return LEASE_NOT_ASKED;
  // It has given the key away: its lease goes on behind its member key, and clients wait.
  if (leader === null && cluster.handover?.leader === last.name) return LEASE_NOT_ASKED;
  try {
    const { leftMs, ttlMs } = await store.leaseRemaining(last.leaseId);
    return { vanishedLeaseMs: { known: true, value: leftMs }, vanishedTtlMs: ttlMs };
  } catch (error) {
    const why = messageOf(error);
    return { vanishedLeaseMs: { known: false, why }, vanishedTtlMs: 0 };
  }
}
