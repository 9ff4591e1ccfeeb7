/** Computes the Memory that one HA cycle passes to the next, so that any decision can be replayed from its observation. */

import { NO_ETCD_RESET, rememberBackup, rememberEtcdReset } from '../dcs-reset/detection.ts';
import { rememberPeerReports } from '../dcs-reset/peer-reports.ts';
import { rememberUnmetShutdownLsn } from '../election/shutdown-lsn.ts';
import { rememberSenders } from '../leader/stale-walsenders.ts';
import { isStalledWithoutSuccessor } from '../leader/stalled-disks.ts';
import { rememberFailingLogins, rememberWorkingLogins } from '../leader/working-logins.ts';
import type { Memory } from '../model/memory.ts';
import type { Observation, SqlFacts } from '../model/model.ts';
import { formerLeases, type NodeRecord } from '../model/node-record.ts';
import { standbyLsn } from '../model/wal-position.ts';
import { rememberDivergence } from '../replica/compare-wal.ts';
import { rememberSuccessor, successorOf } from '../replica/identity.ts';
import { rememberStreamAttempts } from '../replica/standby-state.ts';
import { memberNamed } from '../situation.ts';
import { rememberSlots } from '../slots/slots.ts';
import { rememberRemote, remoteSource } from '../standby-cluster/remote.ts';
import { NO_STREAMING, rememberStreaming } from '../sync/streaming.ts';
import { isRewound } from '../timeline/manual-promotion.ts';
import { isDataReplaced, rememberOwner, rememberReservation } from '../timeline/timeline-owner.ts';
import type { CycleObservation } from './cycle.ts';
import { rememberDetached } from './detached.ts';
import { rememberElection } from './election.ts';
import { NO_MEMBERS, rememberMembers } from './former-members.ts';
import { rememberGivingWay } from './gave-way.ts';
import {
  answeredSince,
  failedAt,
  failedHandover,
  failures,
  promotionRefused,
  stopRefusedSince,
  underNextLeader,
} from './job-results.ts';
import { rememberLeader } from './last-leader.ts';
import { rememberLastPrimary, rememberPrimaryAnswer } from './last-primary.ts';
import { rememberLeaderAnswers } from './leader-answers.ts';
import { rememberLostLinks } from './lost-links.ts';
import { rememberReceived } from './received.ts';
import { hasMoreToReplay, type Replay, rememberReplay } from './replay.ts';
import { primaryDownSince, serverFailures } from './server-failures.ts';
import { rememberWinner } from './slow-cluster.ts';
import {
  DISK_RESPONSIVE,
  rememberDisk,
  rememberUnresponsiveness,
  SERVER_RESPONSIVE,
} from './unresponsive.ts';
import { rememberWalVerification } from './verified-wal.ts';

export function newMemory(
  startedAt: number,
  disk: Omit<NodeRecord, 'promotionAsked' | 'promise'>,
  boot = '',
): Memory {
  return {
    startedAt,
    lastLeader: null,
    unmetFloor: null,
    leaderlessSince: null,
    memberSince: null,
    memberLeaseId: null,
    primaryDownSince: null,
    lastRole: null,
    failures: [],
    promotedHere: disk.promotedHere,
    promotedAs: {},
    promotionAsked: null,
    succeeded: disk.succeeded ?? null,
    owner: disk.owner ?? null,
    claim: disk.claim ?? null,
    parted: disk.parted ?? null,
    formerLeaseIds: formerLeases(disk),
    rebooted: disk.leaseBoot !== undefined && disk.leaseBoot !== boot,
    historyWrittenFor: null,
    notStreamingSince: null,
    leaderAnswers: null,
    receiving: null,
    streamed: false,
    replay: null,
    stranded: null,
    postmaster: null,
    crashes: [],
    earlyEnds: null,
    stopRefusedSince: null,
    failedHandover: null,
    streaming: NO_STREAMING,
    silence: SERVER_RESPONSIVE,
    diskSilence: DISK_RESPONSIVE,
    promotionRefused: null,
    answeredSince: false,
    withdrawingSince: null,
    memberSlots: {},
    store: NO_ETCD_RESET,
    told: [],
    members: NO_MEMBERS,
    lapsed: false,
    revivals: 0,
  };
}

export function remember(before: Memory, cycle: CycleObservation): Memory {
  const { now, postgres, cluster } = cycle;
  const sql = postgres.sql.known ? postgres.sql.value : null;
  const streaming = sql?.walReceiver?.status === 'streaming';
  const found = rememberEtcdReset(before.store, before.lastLeader?.name ?? null, now, cluster);
  const successor = cycle.lease.holdsLeaderKey ? null : successorOf(postgres, before.succeeded);
  const store = rememberBackup(found, cycle.name, successor, now, cluster);
  const replaced = store.replaced !== before.store.replaced;
  const isWiped = cluster.known ? cluster.value.initialize.kind !== 'initialized' : before.held;
  const held = cycle.paused === true || isWiped === true;
  const { lastLeader, leaderlessSince } = rememberLeader(before, { ...cycle, held }, replaced);
  const replay = rememberReplay(before.replay, now, postgres);
  // A failed rewind or clone from one leader says nothing about the next leader.
  const moved = lastLeader?.name !== before.lastLeader?.name;
  const known = moved ? { ...before, failures: underNextLeader(before.failures) } : before;
  const busy = cycle.job?.outcome === null;
  const members = rememberMembers(before.members, cluster, now, cycle.ttlMs ?? 30_000);
  const withUrls = { ...cycle, members: members.urls };
  return {
    startedAt: before.startedAt,
    promotedHere: before.promotedHere,
    promotedAs: before.promotedAs,
    promotionAsked: before.promotionAsked,
    formerLeaseIds: before.formerLeaseIds,
    rebooted: before.rebooted,
    historyWrittenFor: replaced ? null : before.historyWrittenFor,
    leaderAnswers: before.leaderAnswers,
    told: before.told,
    failedNameChanges: before.failedNameChanges,
    stalledWithoutSuccessorAt: before.stalledWithoutSuccessorAt,
    workingLogins: rememberFailingLogins(before.workingLogins, cycle),
    members,
    withdrawingSince: before.withdrawingSince,
    lastLeader,
    lastPrimary: rememberLastPrimary(before.lastPrimary, lastLeader?.name ?? null, cycle),
    unmetFloor: rememberUnmetShutdownLsn(before.unmetFloor, cycle),
    leaderlessSince,
    ...rememberElection(before, cycle),
    ...rememberMoves(before, cycle),
    held,
    ...rememberOwnKey(before, cycle),
    owner: rememberOwner(before.owner, before.claim, cycle),
    claim: rememberReservation(before.claim, cycle, replaced ? 0 : before.store.claimed),
    parted: remainingDivergence(before.parted, cycle),
    succeeded: rememberSuccessor(before.succeeded, cycle, cycle.lease.holdsLeaderKey),
    primaryDownSince: primaryDownSince(before, cycle),
    lastRole: sql === null ? before.lastRole : sql.inRecovery ? 'replica' : 'primary',
    failures: failures(known, cycle, streaming || sql?.inRecovery === false),
    notStreamingSince: sql?.inRecovery ? notStreamingSince(before, now, streaming) : null,
    standbyCluster: rememberRemote(before.standbyCluster, cycle),
    streamed: streaming,
    receiving: receiving(before, now, sql),
    received: rememberReceived(before.received, now, sql),
    replay,
    detached: rememberDetached(before.detached, cycle),
    stranded: stranded(before, cycle, replay),
    ...rememberServer(before, cycle),
    streamAttempts: before.streamAttempts ?? null,
    senders: rememberSenders(before.senders, cycle.since ?? now, postgres),
    stopRefusedSince: stopRefusedSince(before, cycle),
    failedHandover: failedHandover(before, cycle),
    failedAt: failedAt(before, cycle),
    promotionRefused: promotionRefused(before, cycle),
    answeredSince: answeredSince(before, cycle),
    streaming: rememberStreaming(before.streaming, cycle.since ?? now, postgres, cluster, withUrls),
    store,
    lapsed: cycle.remoteServers === undefined && lapsed(before, cycle),
    revivals: cycle.lease.revivals,
    memberSlots: rememberSlots(before.memberSlots, now, cycle.cluster),
    silence: rememberUnresponsiveness(before.silence, now, postgres, busy, cycle.since),
    diskSilence: rememberDisk(before.diskSilence, now, postgres, cycle.since),
  };
}

function rememberMoves(
  before: Memory,
  cycle: CycleObservation,
): Pick<Memory, 'winner' | 'gaveWay' | 'lostLinks'> {
  return {
    winner: rememberWinner(before.winner, cycle),
    gaveWay: rememberGivingWay(before, cycle),
    lostLinks: before.lostLinks,
  };
}

function rememberServer(
  before: Memory,
  cycle: CycleObservation,
): ReturnType<typeof serverFailures> & Pick<Memory, 'wal'> {
  const server = serverFailures(before, cycle);
  return { ...server, wal: rememberWalVerification(before, cycle, server.unplannedStop) };
}

/** Resets only after two cycles of streaming, because one may catch a connection that fails at once. */
function notStreamingSince(before: Memory, now: number, streaming: boolean): number | null {
  const { streamed, notStreamingSince: since } = before;
  return streaming && (streamed || since === null) ? null : (since ?? now);
}

function remainingDivergence(before: Memory['parted'], cycle: CycleObservation): Memory['parted'] {
  const { dataDirectory, control, sql } = cycle.postgres;
  // An operator replaced the data while the daemon was down, with a copy or a backup that has reached its target.
  const copied = dataDirectory.kind === 'cluster' && dataDirectory.unused === true;
  const promoted = control.known && control.value.timeline > (before?.timeline ?? 0);
  const replaced = copied || promoted || isRewound(before, sql);
  // If this member leads despite the divergence, an operator has chosen it.
  return isDataReplaced(cycle) || replaced || cycle.lease.holdsLeaderKey ? null : before;
}

function receiving(before: Memory, now: number, sql: SqlFacts | null): Memory['receiving'] {
  const receiver = sql?.walReceiver ?? null;
  if (receiver?.status !== 'streaming') return before.receiving;
  const from = `${receiver.host}:${receiver.port}`;
  return before.receiving?.from === from ? before.receiving : { from, since: now };
}

/** Updates Memory with the responses of the upstream server and the peers. */
export function rememberAnswer(earlier: Memory, observation: Observation): Memory {
  const { upstream, now } = observation;
  const parted = rememberDivergence(observation);
  const told = rememberPeerReports(earlier.told, observation);
  const name = upstream.known && !upstream.value.inRecovery ? upstream.value.name : null;
  const leaderAnswers = rememberLeaderAnswers(earlier.leaderAnswers, name, now);
  const streamAttempts = rememberStreamAttempts(observation);
  const standbyCluster = earlier.standbyCluster && {
    ...earlier.standbyCluster,
    source: remoteSource(observation),
  };
  const stall = isStalledWithoutSuccessor(observation) && { stalledWithoutSuccessorAt: now };
  const workingLogins = rememberWorkingLogins(observation);
  return {
    ...earlier,
    ...stall,
    standbyCluster,
    parted,
    told,
    leaderAnswers,
    lastPrimary: rememberPrimaryAnswer(earlier.lastPrimary, observation),
    streamAttempts,
    workingLogins,
    lostLinks: rememberLostLinks(observation),
  };
}

/**
 * Judges by LSN, because a walreceiver that is refused its WAL repeatedly reports `streaming` for a moment. PostgreSQL
 * starts a walreceiver only when no local or archived WAL is left, so a standby that is still replaying is not stuck,
 * even if it had a walreceiver earlier.
 */
function stranded(
  before: Memory,
  { now, cluster, postgres }: CycleObservation,
  replay: Replay | null,
): Memory['stranded'] {
  if (!cluster.known || !postgres.sql.known) return before.stranded;
  const { inRecovery, receiveLsn } = postgres.sql.value;
  if (!inRecovery || receiveLsn === null) return null;
  if (hasMoreToReplay(replay, now, postgres.sql.value)) return null;
  const lsn = standbyLsn(postgres.sql.value);
  if (lsn >= (cluster.value.status.optime ?? 0)) return null;
  return before.stranded?.lsn === lsn ? before.stranded : { lsn, since: now };
}

function lapsed(
  before: Memory,
  { now, name, lease, cluster, postgres: { sql } }: CycleObservation,
): boolean {
  if (cluster.known && cluster.value.leader?.name !== name) return false;
  // This member won the key but never proved it, so it cannot tell how long it was cut off.
  if (lease.deadline === null) return before.lapsed || (lease.holdsLeaderKey && !cluster.known);
  // After the daemon was frozen, a renewal may succeed before any cycle sees that the deadline passed.
  if (now >= lease.deadline || lease.revivals > before.revivals) return true;
  return before.lapsed && !(sql.known && !sql.value.inRecovery);
}

/**
 * Restarts after an etcd outage, which this key may have outlived while those of other members expired. Also restarts
 * on a new lease: the key may have been missing between two cycles, and others may still be.
 */
function rememberOwnKey(
  before: Memory,
  { cluster, name, now }: CycleObservation,
): Pick<Memory, 'memberSince' | 'memberLeaseId'> {
  const own = cluster.known ? memberNamed(cluster.value, name) : null;
  if (own === null) return { memberSince: null, memberLeaseId: null };
  const isSame = own.leaseId === before.memberLeaseId;
  return { memberSince: isSame ? (before.memberSince ?? now) : now, memberLeaseId: own.leaseId };
}
