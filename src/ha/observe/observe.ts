/**
 * Builds an Observation from etcd, the local server and, if the decision needs them, the peers and the leader's
 * server. Every query has a timeout, and a missing answer is recorded as unknown (rule S4).
 */

import { attempt } from '../../base/attempt.ts';
import { type Clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { soundSuccessors } from '../../core/damage/switchover.ts';
import { withRememberedReports } from '../../core/dcs-reset/peer-reports.ts';
import { hasLapsed, wasRecentlyReset } from '../../core/dcs-reset/restored.ts';
import { awaitsNamedCandidate } from '../../core/election/candidates.ts';
import { degradationToLeaveFor } from '../../core/leader/degraded-primary.ts';
import { syncToFailOverTo } from '../../core/leader/leading.ts';
import { neverOpened } from '../../core/leader/restart.ts';
import { isLeaderDiskStalled } from '../../core/leader/stalled-disks.ts';
import {
  answerOfVanishedMember,
  vanishedMembers,
  withElected,
} from '../../core/memory/former-members.ts';
import { validHandover } from '../../core/memory/last-leader.ts';
import { answeredFor } from '../../core/memory/leader-answers.ts';
import { isWalUnverified } from '../../core/memory/verified-wal.ts';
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
import { WRONG_TIMELINE_MS } from '../../core/replica/following.ts';
import { memberNamed, upstreamOf } from '../../core/situation.ts';
import { activeSync, syncEligibility } from '../../core/sync/eligibility.ts';
import { hasQuorumOfVotes } from '../../core/takeover/votes.ts';
import type { Peers } from '../../peers/peers.ts';
import { BRIEF_KEEP_MS, type Postgres } from '../../postgres/postgres.ts';
import type { Store } from '../../store/store.ts';
import { askLastPrimary } from './last-primary.ts';
import type { PartialObservation } from './partial-observation.ts';
import { needsRecheck, recheckPrimary, serverAndDiskRespond } from './recheck-primary.ts';
import { askRemote, needsRemote } from './remote.ts';
import { QueryAbandoned, unanswered } from './unanswered.ts';

const PEER_TIMEOUT_MS = 2000;
const UPSTREAM_TIMEOUT_MS = 2000;
/**
 * The timeout for members whose keys vanished with the leader's. It is short: they are usually down, and clients
 * wait.
 */
const VANISHED_MS = { least: 200, most: 1000 };
/** A request over TLS needs up to this many round trips. The read from etcd gives an estimate of one. */
const ROUND_TRIPS = 5;
/** Exceeds the timeouts for PostgreSQL and the peers. After such a delay, earlier answers count as stale. */
export const OUTDATED_MS = 3000;
const STALE_POSITIONS_MS = 1000;
/** Keeps the connection to a leader under promotion, which is queried repeatedly and forks for each connection. */
const KEEP_MS = 2000;
/**
 * The least time to wait for an upstream's answer despite hints. A new daemon gets hints constantly, and each
 * new cycle searches a stopped server's WAL again. This delays no election, because a start takes longer.
 */
const MIN_WAIT_MS = 100;

export interface Sources {
  readonly clock: Clock;
  readonly store: Store;
  readonly postgres: Postgres;
  readonly peers: Peers;
}

/** The first half of an observation: a linearizable read of etcd and a concurrent probe of PostgreSQL. */
export async function beginObservation(
  sources: Sources,
  settings: Settings,
): Promise<PartialObservation> {
  const since = sources.clock.now();
  const { suspension } = sources.postgres;
  const wasSuspended = suspension?.active;
  const [view, server] = await Promise.all([readCluster(sources, settings), askServer(sources)]);
  // The daemon may have been frozen. An old view of etcd must not be combined with newer facts about PostgreSQL.
  const outdated = view.known && sources.clock.now() - since >= OUTDATED_MS;
  const cluster = outdated ? await readCluster(sources, settings) : view;
  // In failsafe mode, members advance their slots to each other's positions, which are as old as the wait for etcd.
  const waited = !cluster.known && sources.clock.now() - since >= STALE_POSITIONS_MS;
  const again = waited && settings.failsafeMode && server.silentAt === undefined;
  const current = again ? await askServer(sources) : server;
  const suspended = suspension?.active;
  // A view of etcd from before the suspension must not end it.
  if (suspended && !wasSuspended && cluster.known) return await beginObservation(sources, settings);
  return { since, now: sources.clock.now(), cluster, ...current, ...(suspended && { suspended }) };
}

async function askServer(
  sources: Sources,
): Promise<Pick<PartialObservation, 'postgres' | 'silentAt'>> {
  const postgres = await sources.postgres.observe({ searchWalEnd: false });
  return serverAndDiskRespond(postgres)
    ? { postgres }
    : { postgres, silentAt: sources.clock.now() };
}

async function readCluster(
  { store, clock }: Sources,
  settings: Settings,
): Promise<Known<ClusterView>> {
  return await attempt(clock, settings.retryTimeoutMs + 100, 'reading from etcd', store.read());
}

export interface ObservationContext {
  readonly name: string;
  readonly settings: Settings;
  readonly lease: LeaseFacts;
  readonly job: JobState | null;
  readonly request: LocalRequest | null;
  readonly scheduledRestart: ScheduledRestart | null;
  readonly promise: FailsafePromise | null;
  readonly unreachable?: Observation['unreachable'];
  readonly unreachableStandbys?: Observation['unreachableStandbys'];
  readonly reachesStandbys?: Observation['reachesStandbys'];
  readonly awaitsVotes?: Observation['awaitsVotes'];
  readonly stopping: boolean;
  readonly watchdogFailure: string | null;
  readonly memory: Memory;
}

/**
 * The second half of an observation: the queries that only some situations need.
 * @param wake aborts when a hint asks for a new HA cycle
 */
export async function completeObservation(
  sources: Sources,
  observation: PartialObservation,
  frame: ObservationContext,
  wake?: AbortSignal,
): Promise<Observation> {
  const cluster = observation.cluster.known ? observation.cluster.value : null;
  const busy = frame.job !== null && frame.job.outcome === null;
  const begun = sources.clock.now();
  const matter =
    cluster !== null &&
    (isLeaderDiskStalled({ ...frame, ...observation }) ||
      (!busy && needsPeers(cluster, observation, frame, sources.clock.wall().getTime())));
  const ask = async (): Promise<readonly PeerFacts[]> =>
    matter ? askPeers(sources, cluster, observation, frame) : [];
  const completeFacts = async (): Promise<PostgresFacts> => {
    const facts = needsRecheck(observation, frame)
      ? await recheckPrimary(sources, observation)
      : observation.postgres;
    return busy ? facts : await withWalEnd(sources, cluster, facts, frame);
  };
  const server = completeFacts();
  const [answers, ofLeader, vanished, unfenced, postgres] = await Promise.all([
    ask(),
    // This waits for the local WAL end, because the leader is asked whether its history contains it.
    server.then((facts) => askUpstream(sources, cluster, facts, frame, wake)),
    askLease(sources, cluster, frame),
    cluster === null || busy
      ? {}
      : askLastPrimary(
          sources.postgres,
          cluster,
          observation.postgres,
          frame,
          peerTimeoutMs(frame),
        ),
    server,
  ]);
  const { upstream, remote } = needsRemote(cluster, postgres, frame, begun)
    ? await withRemote(sources, cluster, postgres, frame, ofLeader, wake)
    : { upstream: ofLeader, remote: undefined };
  const ownHistory = upstream.known ? await historyOf(sources, postgres) : null;
  // If the daemon was frozen, ask once more: a peer that did not answer may be back, with more WAL.
  const peers = sources.clock.now() - begun < OUTDATED_MS ? answers : await ask();
  // The queries took time, so deadlines must be compared with the current time.
  return Object.freeze({
    ...frame,
    now: sources.clock.now(),
    wallNow: sources.clock.wall().getTime(),
    cluster: observation.cluster,
    postgres,
    ...(observation.suspended && { suspended: true as const }),
    peers,
    upstream,
    ...(remote && { remote }),
    ...(ownHistory && { ownHistory }),
    ...vanished,
    ...unfenced,
  });
}

/**
 * Peers are queried in a leader race and before a switchover, so that candidates are judged by fresh facts (F3).
 * The candidate named by the old leader skips this if it has the shutdown checkpoint, or if `/sync` guarantees
 * that it alone has every acknowledged commit: no answer could change the result, and a hung peer would delay
 * the promotion (F4). The other members skip it during that candidate's head start, so as not to slow it down.
 */
function needsPeers(
  cluster: ClusterView,
  { now, postgres }: PartialObservation,
  frame: ObservationContext,
  wallNow: number,
): boolean {
  const { sql } = postgres;
  const { name, memory, settings, lease } = frame;
  const { leader, failover } = cluster;
  // A member key shows neither when a login last worked, nor whether its daemon tries any.
  if (memory.workingLogins !== undefined) return true;
  if (soundSuccessors({ name, lease, settings }, cluster).length > 0) return true;
  if (degradationToLeaveFor({ ...frame, postgres }, cluster) !== null) return true;
  // A key from a previous run or from before an outage may come from an etcd backup; others may have led since.
  const doubtful = hasLapsed({ memory, lease }) || !lease.holdsLeaderKey;
  if (leader?.name === name && doubtful && (!sql.known || sql.value.inRecovery)) return true;
  const compares = isWalUnverified(memory) && sql.known && sql.value.inRecovery;
  if (compares && (leader?.name ?? name) === name) return true;
  if (mayRestartAfterCrash(cluster, postgres, frame)) return true;
  if (leader !== null)
    return leader.name === name && failover !== null && isNear(failover, wallNow, settings);
  const { lastLeader, leaderlessSince } = memory;
  const handover = validHandover({ observation: { memory }, cluster });
  if (wasRecentlyReset(memory, now, settings.ttlMs)) return true;
  if (lastLeader !== null && lastLeader.name !== handover?.leader) return true;
  const leaderlessMs = now - (leaderlessSince ?? now);
  const planned = failover === null || failover.leader === handover?.leader;
  if (planned && awaitsNamedCandidate(handover, cluster, name, leaderlessMs)) return false;
  const floor = handover?.floorLsn ?? null;
  if (handover?.candidate !== name || !sql.known) return true;
  const { inRecovery } = sql.value;
  const view = { settings, cluster };
  const holds = activeSync(view) !== null && syncEligibility(name, view) === 'alone';
  if (floor === null) return failover !== null || !inRecovery || !holds;
  return !inRecovery || standbyLsn(sql.value) < floor;
}

/** Nothing is asked before a failover to a synchronous standby, for which clients are waiting. */
function mayRestartAfterCrash(
  cluster: ClusterView,
  postgres: PostgresFacts,
  frame: ObservationContext,
): boolean {
  const { name, memory } = frame;
  if (cluster.leader?.name !== name || postgres.postmaster.kind !== 'none') return false;
  if (frame.job?.outcome && neverOpened({ job: frame.job, now: frame.job.outcome.endedAt }))
    return true;
  const crashed = memory.lastRole === 'primary' && isWalUnverified(memory);
  return crashed && syncToFailOverTo({ ...frame, postgres }, cluster) === null;
}

/** Longer than an HA cycle takes. */
const NEAR_MS = 15_000;

/**
 * An unresponsive peer delays each cycle by seconds, so peers are queried only shortly before a scheduled
 * switchover.
 */
function isNear({ scheduledAt }: FailoverRequest, wallNow: number, settings: Settings): boolean {
  if (scheduledAt === null) return true;
  const state = due(scheduledAt, { wallNow, settings });
  return state.when !== 'later' || state.inMs < NEAR_MS;
}

function peerTimeoutMs({ settings }: ObservationContext): number {
  return Math.min(PEER_TIMEOUT_MS, settings.ttlMs / 4);
}

async function askPeers(
  { peers, clock }: Sources,
  cluster: ClusterView,
  observation: PartialObservation,
  frame: ObservationContext,
): Promise<readonly PeerFacts[]> {
  const { sql } = observation.postgres;
  const requestMs = ROUND_TRIPS * (observation.now - observation.since);
  // A member whose key expired during an etcd outage may have more WAL than this one.
  const listed = frame.settings.failsafeMode ? (cluster.failsafe ?? {}) : {};
  // A running primary retakes its key at once, without waiting for former members that may be down.
  const members = withElected(frame.memory, cluster, clock.now(), frame.settings.ttlMs);
  const former = sql.known && !sql.value.inRecovery ? { ...members, urls: {}, led: {} } : members;
  const urls = new Map(Object.entries({ ...former.urls, ...listed }));
  for (const { name, apiUrl } of cluster.members) if (apiUrl !== null) urls.set(name, apiUrl);
  urls.delete(frame.name);
  const others = [...urls].map(([name, apiUrl]) => ({ name, apiUrl }));
  const away = vanishedMembers(former, cluster, frame.name);
  const [answers, vanished] = await Promise.all([
    peers.ask(others, peerTimeoutMs(frame)),
    peers.ask(
      away.filter(({ name }) => !urls.has(name)),
      Math.min(VANISHED_MS.most, Math.max(VANISHED_MS.least, requestMs)),
    ),
  ]);
  const now = clock.now();
  const counted = vanished.flatMap((peer) => answerOfVanishedMember(peer, frame.memory, now));
  return withRememberedReports([...answers, ...counted], frame.memory, now);
}

const NOT_ASKED: Known<never> = { known: false, why: 'not asked', code: 'not-queried' };

async function askUpstream(
  { postgres, clock }: Sources,
  cluster: ClusterView | null,
  facts: PostgresFacts,
  frame: ObservationContext,
  wake: AbortSignal | undefined,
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
    // A connection kept open across cycles could occupy the walsender that this standby needs for streaming.
    const keepMs = member?.role === 'primary' ? BRIEF_KEEP_MS : KEEP_MS;
    const { walEnd } = facts;
    const found = walEnd.known ? { walEnd: walEnd.value } : {};
    const how = walAt === null ? { keepMs, ...found } : { walAt };
    const answer = postgres.askUpstream(upstream, UPSTREAM_TIMEOUT_MS, how);
    // A reinitialize request needs the real answer, so a hint must not interrupt the query (rule S4).
    const interruptible = wake !== undefined && frame.request === null;
    if (interruptible && facts.postmaster.kind === 'none')
      await within(clock, MIN_WAIT_MS, upstream.name, answer).catch(() => undefined);
    return { known: true, value: await (interruptible ? unlessWoken(answer, wake) : answer) };
  } catch (error) {
    return unanswered(error);
  }
}

/** A replica prefers its leader's answer to anything but the remote primary's. */
async function withRemote(
  sources: Sources,
  cluster: ClusterView | null,
  local: PostgresFacts,
  frame: ObservationContext,
  ofLeader: Known<UpstreamFacts>,
  wake: AbortSignal | undefined,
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
    const interruptible = wake !== undefined && local.sql.known && frame.settings.standbyCluster;
    if (interruptible)
      await within(sources.clock, MIN_WAIT_MS, 'the remote cluster', asked).catch(() => undefined);
    const { server, facts } = await (interruptible ? unlessWoken(asked, wake) : asked);
    if (follows && facts.inRecovery) return { upstream: ofLeader };
    return { upstream: { known: true, value: facts }, remote: server };
  } catch (error) {
    return { upstream: follows ? ofLeader : unanswered(error) };
  }
}

/** Null if the history file is missing, as after a clone, or unreadable. Rules then compare only timelines and LSNs. */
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
 * Stops waiting on a hint, so that a query to a dead leader does not delay the election when its key expires.
 * @throws QueryAbandoned
 */
function unlessWoken<T>(answer: Promise<T>, wake: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const giveUp = (): void => reject(new QueryAbandoned(wake.reason));
    wake.addEventListener('abort', giveUp, { once: true });
    answer.then(resolve, reject).finally(() => wake.removeEventListener('abort', giveUp));
    // An answer that has already arrived takes precedence.
    if (wake.aborted) queueMicrotask(giveUp);
  });
}

function strandedAt(now: number, { memory, job }: ObservationContext): number | null {
  if (job !== null && job.outcome === null) return null;
  return isStranded({ now, memory }) ? (memory.stranded?.lsn ?? null) : null;
}

/** The LSN at which a standby is stuck, once it has waited long enough to ask whether the leader still has that WAL. */
function stuckAt(now: number, { sql }: PostgresFacts, frame: ObservationContext): number | null {
  const { notStreamingSince, leaderAnswers } = frame.memory;
  const answeredMs =
    leaderAnswers === null ? 0 : answeredFor(leaderAnswers, leaderAnswers.name, now);
  const tried = notStreamingSince !== null && answeredMs >= WRONG_TIMELINE_MS / 2;
  // A standby without an upstream does not need the answer.
  if (!tried || !sql.known || !sql.value.follows) return strandedAt(now, frame);
  return standbyLsn(sql.value);
}

function hasToCompare(facts: PostgresFacts, frame: ObservationContext): boolean {
  if (frame.job !== null && frame.job.outcome === null) return false;
  if (frame.request?.do === 'reinitialize') return true;
  if (facts.postmaster.kind === 'none')
    return facts.dataDirectory.kind === 'cluster' || facts.interrupted !== null;
  const since = frame.memory.notStreamingSince;
  return since !== null && frame.memory.lastRole === 'replica';
}

/**
 * Searches for the end of the local WAL only if a stopped server is to follow another server, or if this
 * leader's primary has crashed: it may have lost WAL.
 */
async function withWalEnd(
  { postgres }: Sources,
  cluster: ClusterView | null,
  facts: PostgresFacts,
  frame: ObservationContext,
): Promise<PostgresFacts> {
  const leader = cluster?.leader ?? null;
  const stopped =
    facts.postmaster.kind === 'none' &&
    facts.dataDirectory.kind === 'cluster' &&
    facts.orphans === 0;
  if (!stopped || cluster === null || facts.interrupted !== null) return facts;
  if (frame.settings.standbyCluster || (leader !== null && leader.name !== frame.name))
    return postgres.observe({ searchWalEnd: true });
  return mayRestartAfterCrash(cluster, facts, frame)
    ? postgres.observe({ searchWalEnd: 'unbroken' })
    : facts;
}

const LEASE_NOT_ASKED = { vanishedLeaseMs: NOT_ASKED, vanishedTtlMs: 0 };

async function askLease(
  { store }: Sources,
  cluster: ClusterView | null,
  { name, lease, memory }: ObservationContext,
): Promise<Pick<Observation, 'vanishedLeaseMs' | 'vanishedTtlMs'>> {
  if (cluster === null) return LEASE_NOT_ASKED;
  const { leader } = cluster;
  const last = leader ?? memory.lastLeader;
  if (last === null || last.leaseId === null) return LEASE_NOT_ASKED;
  if (leader !== null && (leader.name !== name || lease.holdsLeaderKey)) return LEASE_NOT_ASKED;
  // The leader released the key. Its lease lives on for its member key, so there is no expiry to wait for.
  if (leader === null && cluster.handover?.leader === last.name) return LEASE_NOT_ASKED;
  try {
    const { leftMs, ttlMs } = await store.leaseRemaining(last.leaseId);
    return { vanishedLeaseMs: { known: true, value: leftMs }, vanishedTtlMs: ttlMs };
  } catch (error) {
    const why = messageOf(error);
    return { vanishedLeaseMs: { known: false, why }, vanishedTtlMs: 0 };
  }
}
