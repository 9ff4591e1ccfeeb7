/**
 * What one tick has to tell the next. Everything that decisions remember is here, so that an
 * observation is complete and any decision replays as a test.
 */

import { formerLeases, type NodeJournal } from '../../state/state.ts';
import { FIRST_STORE, rememberBackup, rememberStore } from '../dcs-reset/detection.ts';
import { rememberTold } from '../dcs-reset/peer-reports.ts';
import { rememberUnmetFloor } from '../election/shutdown-lsn.ts';
import { childCrashed } from '../leader/crashes.ts';
import { rememberSenders } from '../leader/stale-walsenders.ts';
import type { UnplannedStop } from '../model/dcs-records.ts';
import type {
  ClusterView,
  JobState,
  Known,
  LeaseFacts,
  Member,
  Memory,
  Observation,
  PostgresFacts,
  SqlFacts,
} from '../model/model.ts';
import { rememberParted } from '../replica/compare-wal.ts';
import { rememberSuccessor, successorOf } from '../replica/identity.ts';
import { rememberStreamAttempts } from '../replica/standby-state.ts';
import { memberNamed } from '../situation.ts';
import { rememberSlots } from '../slots/slots.ts';
import { NO_STREAMING, rememberStreaming } from '../sync/streaming.ts';
import { isRewound } from '../timeline/manual-promotion.ts';
import { isRemade, rememberClaim, rememberOwner } from '../timeline/timeline-owner.ts';
import { rememberEarlyEnds } from './crash-loop.ts';
import { NO_MEMBERS, rememberMembers } from './former-members.ts';
import { rememberLeader } from './last-leader.ts';
import { rememberLeaderAnswers } from './leader-answers.ts';
import { hasMoreToReplay, type Replay, rememberReplay } from './replay.ts';
import { DISK_HEARD, HEARD, rememberDisk, rememberSilence } from './unresponsive.ts';

/** Failures kept: enough for the longest pause between tries. */
const FAILURES_KEPT = 10;
const COUNTED: readonly string[] = [
  'bootstrap',
  'clone',
  'reinitialize',
  'rewind',
  'start',
  'restart',
  'promote',
];
/** Work that ends PostgreSQL on purpose. */
const STOPPING: readonly string[] = ['stop', 'handover', 'restart', 'reinitialize'];
/** Work after whose success PostgreSQL runs. */
const LEAVE_RUNNING: readonly string[] = ['bootstrap', 'start', 'restart', 'promote'];
/** After the last of several promotions that failed it is tried again, ms. */
const PROMOTION_FORGOTTEN_MS = 30_000;
/** Unplanned ends kept: more than make a loop. */
const CRASHES_KEPT = 5;

export function newMemory(
  startedAt: number,
  disk: Pick<
    NodeJournal['node'],
    | 'promotedHere'
    | 'succeeded'
    | 'owner'
    | 'claim'
    | 'parted'
    | 'leaseId'
    | 'nextLeaseId'
    | 'leaseBoot'
  >,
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
    silence: HEARD,
    diskSilence: DISK_HEARD,
    promotionRefused: null,
    answeredSince: false,
    withdrawingSince: null,
    memberSlots: {},
    store: FIRST_STORE,
    told: [],
    members: NO_MEMBERS,
    lapsed: false,
    revivals: 0,
  };
}

export interface Look {
  /** When it began; not there: at `now`. */
  readonly since?: number;
  readonly now: number;
  readonly name: string;
  /** Time that the lease is granted for; not there: as by default. */
  readonly ttlMs?: number;
  /** Nobody takes a free leader key meanwhile; not there: the cluster is not paused. */
  readonly paused?: boolean;
  readonly cluster: Known<ClusterView>;
  readonly postgres: PostgresFacts;
  readonly lease: LeaseFacts;
  /** The job in progress, or the last one, as it was before the look. */
  readonly job: JobState | null;
  /** A job that has ended since the last look, null when none has. */
  readonly ended: JobState | null;
}

export function remember(before: Memory, look: Look): Memory {
  const { now, postgres } = look;
  const sql = postgres.sql.known ? postgres.sql.value : null;
  const streaming = sql?.walReceiver?.status === 'streaming';
  const found = rememberStore(before.store, before.lastLeader?.name ?? null, now, look.cluster);
  const successor = look.lease.holdsLeaderKey ? null : successorOf(postgres, before.succeeded);
  const store = rememberBackup(found, look.name, successor, now, look.cluster);
  const replaced = store.replaced !== before.store.replaced;
  const { cluster } = look;
  const isWiped = cluster.known ? cluster.value.initialize.kind !== 'initialized' : before.held;
  const held = look.paused === true || isWiped === true;
  const { lastLeader, leaderlessSince } = rememberLeader(before, { ...look, held }, replaced);
  const replay = rememberReplay(before.replay, now, postgres);
  // What pg_rewind found at one leader says nothing about the next.
  const moved = lastLeader?.name !== before.lastLeader?.name;
  const known = moved ? { ...before, failures: underNextLeader(before.failures) } : before;
  const own = look.cluster.known ? memberNamed(look.cluster.value, look.name) : null;
  const members = rememberMembers(before.members, look.cluster, now, look.ttlMs ?? 30_000);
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
    members,
    withdrawingSince: before.withdrawingSince,
    lastLeader,
    unmetFloor: rememberUnmetFloor(before.unmetFloor, look),
    leaderlessSince,
    held,
    memberSince: memberSince(before, now, own),
    memberLeaseId: own?.leaseId ?? null,
    owner: rememberOwner(before.owner, before.claim, look),
    claim: rememberClaim(before.claim, look, replaced ? 0 : before.store.claimed),
    parted: stillParted(before.parted, look),
    succeeded: rememberSuccessor(before.succeeded, look, look.lease.holdsLeaderKey),
    primaryDownSince: primaryDownSince(before, look),
    lastRole: sql === null ? before.lastRole : sql.inRecovery ? 'replica' : 'primary',
    failures: failures(known, look, streaming || sql?.inRecovery === false),
    notStreamingSince:
      sql?.inRecovery === true &&
      !(streaming && (before.streamed || before.notStreamingSince === null))
        ? (before.notStreamingSince ?? now)
        : null,
    streamed: streaming,
    receiving: receiving(before, now, sql),
    replay,
    stranded: stranded(before, look, replay),
    ...serverFailures(before, look),
    streamAttempts: before.streamAttempts ?? null,
    senders: rememberSenders(before.senders, look.since ?? now, postgres),
    stopRefusedSince: stopRefusedSince(before, look),
    failedHandover: failedHandover(before, look),
    promotionRefused: promotionRefused(before, look),
    answeredSince: answeredSince(before, look),
    streaming: rememberStreaming(before.streaming, look.since ?? now, postgres, look.cluster, {
      ...look,
      members: members.urls,
    }),
    store,
    lapsed: lapsed(before, look),
    revivals: look.lease.revivals,
    memberSlots: rememberSlots(before.memberSlots, now, look.cluster),
    silence: rememberSilence(before.silence, now, postgres, look.job?.outcome === null),
    diskSilence: rememberDisk(before.diskSilence, now, postgres),
  };
}

function stillParted(before: Memory['parted'], look: Look): Memory['parted'] {
  const { dataDirectory, control, sql } = look.postgres;
  // An operator has put other data there while this daemon was down: a copy, or a backup that has reached its target.
  const copied = dataDirectory.kind === 'cluster' && dataDirectory.unused === true;
  const promoted = control.known && control.value.timeline > (before?.timeline ?? 0);
  const replaced = copied || promoted || isRewound(before, sql);
  // Who leads with these data after all has been told to by an operator.
  return isRemade(look) || replaced || look.lease.holdsLeaderKey ? null : before;
}

function receiving(before: Memory, now: number, sql: SqlFacts | null): Memory['receiving'] {
  const receiver = sql?.walReceiver ?? null;
  if (receiver?.status !== 'streaming') return before.receiving;
  const from = `${receiver.host}:${receiver.port}`;
  return before.receiving?.from === from ? before.receiving : { from, since: now };
}

/** What came of the question to the leader, which is asked as long as a standby does not stream. */
export function rememberAnswer(earlier: Memory, observation: Observation): Memory {
  const { upstream, now } = observation;
  const parted = rememberParted(observation);
  const told = rememberTold(earlier.told, observation);
  const name = upstream.known && !upstream.value.inRecovery ? upstream.value.name : null;
  const leaderAnswers = rememberLeaderAnswers(earlier.leaderAnswers, name, now);
  const streamAttempts = rememberStreamAttempts(observation);
  return { ...earlier, parted, told, leaderAnswers, streamAttempts };
}

/**
 * By position: a walreceiver that is refused the WAL it asks for shows itself as streaming for a moment, again
 * and again. PostgreSQL begins one only when there is nothing left to replay here or in the archive; that one
 * was begun earlier says nothing of now.
 */
function stranded(
  before: Memory,
  { now, cluster, postgres }: Look,
  replay: Replay | null,
): Memory['stranded'] {
  if (!cluster.known || !postgres.sql.known) return before.stranded;
  const { inRecovery, receiveLsn, replayLsn } = postgres.sql.value;
  if (!inRecovery || receiveLsn === null) return null;
  if (hasMoreToReplay(replay, now, postgres.sql.value)) return null;
  const lsn = Math.max(receiveLsn, replayLsn ?? 0);
  if (lsn >= (cluster.value.status.optime ?? 0)) return null;
  return before.stranded?.lsn === lsn ? before.stranded : { lsn, since: now };
}

function serverFailures(
  before: Memory,
  look: Look,
): Pick<Memory, 'postmaster' | 'crashes' | 'earlyEnds' | 'checkpointer' | 'unplannedStop'> {
  const exits = ends(before, look);
  const { crashed, checkpointer } = children(before, look);
  if (!crashed) return { ...exits, checkpointer, unplannedStop: unplannedStop(before, look) };
  const crashes = ledAsPrimary(before, look) ? withCrash(exits.crashes, look.now) : exits.crashes;
  return { ...exits, crashes, checkpointer, unplannedStop: { at: look.now, kind: 'child' } };
}

/**
 * An end of a primary that nothing of ours had begun, while the lease was good: then the fence was
 * not it either (field D69).
 */
function ends(before: Memory, look: Look): Pick<Memory, 'postmaster' | 'crashes' | 'earlyEnds'> {
  const { now, postgres, job, ended } = look;
  const { postmaster, control } = postgres;
  const early = (unasked: boolean): Memory['earlyEnds'] =>
    rememberEarlyEnds(before.earlyEnds, now, ended ?? job, postmaster, unasked);
  if (postmaster.kind === 'alive') {
    const { pid, startTicks } = postmaster;
    return {
      postmaster: { pid, startTicks },
      crashes: before.crashes,
      earlyEnds: early(false),
    };
  }
  // It may have ended again before anybody saw it run.
  const sawItRun = before.postmaster !== null || (ended?.kind === 'start' && ended.outcome?.ok);
  if (postmaster.kind === 'unknown' || !sawItRun)
    return { postmaster: before.postmaster, crashes: before.crashes, earlyEnds: early(false) };
  const meant =
    (job !== null && job.outcome === null) || (ended !== null && STOPPING.includes(ended.kind));
  const earlyEnds = early(!meant);
  // Somebody has stopped it: who tries out settings does so again and again.
  const clean = control.known && control.value.state === 'shut down';
  if (meant || clean || !ledAsPrimary(before, look))
    return { postmaster: null, crashes: before.crashes, earlyEnds };
  return { postmaster: null, crashes: withCrash(before.crashes, now), earlyEnds };
}

function ledAsPrimary({ lastRole }: Memory, { now, lease }: Look): boolean {
  const proven = lease.holdsLeaderKey && lease.deadline !== null && now < lease.deadline;
  return proven && lastRole === 'primary';
}

function withCrash(crashes: Memory['crashes'], now: number): Memory['crashes'] {
  return [...crashes, now].slice(-CRASHES_KEPT);
}

function children(
  before: Memory,
  { postgres, job }: Look,
): { readonly crashed: boolean; readonly checkpointer: number | null } {
  const { postmaster, sql } = postgres;
  // While a job replaces the server, the process and the answer may be those of different servers.
  if (postmaster.kind !== 'alive' || (job?.outcome === null && job.kind !== 'promote'))
    return { crashed: false, checkpointer: null };
  const { pid, startTicks } = before.postmaster ?? {};
  const same = postmaster.pid === pid && postmaster.startTicks === startTicks;
  const last = same ? (before.checkpointer ?? null) : null;
  const crashed = last !== null && childCrashed(last, postgres);
  const present = sql.known ? sql.value.checkpointerPid : undefined;
  return { crashed, checkpointer: present ?? (crashed ? null : last) };
}

/** In any role. A job that loses its server reports that itself. */
function unplannedStop(before: Memory, { now, postgres, job, ended }: Look): UnplannedStop | null {
  const { postmaster, control } = postgres;
  const leftRunning = job?.outcome?.ok === true && LEAVE_RUNNING.includes(job.kind);
  const idle = job === null || (job.outcome !== null && before.answeredSince);
  const ran = ended === null ? before.postmaster !== null && (idle || leftRunning) : leftRunning;
  if (postmaster.kind !== 'none' || !ran) return before.unplannedStop ?? null;
  const clean = control.known && control.value.state.startsWith('shut down');
  return { at: now, kind: clean ? 'shutdown' : 'postmaster' };
}

function stopRefusedSince(before: Memory, { ended }: Look): number | null {
  if (ended === null) return before.stopRefusedSince;
  const stops = ended.kind === 'stop' || ended.kind === 'handover';
  if (!stops || !ended.outcome?.notBegun) return null;
  return before.stopRefusedSince ?? ended.outcome.endedAt;
}

function failedHandover(before: Memory, { ended }: Look): Memory['failedHandover'] {
  if (ended?.kind !== 'handover' || ended.request === undefined) return before.failedHandover;
  if (ended.outcome?.ok !== false) return null;
  return { request: ended.request, why: ended.outcome.why };
}

function promotionRefused(before: Memory, { ended }: Look): Memory['promotionRefused'] {
  if (ended?.kind !== 'promote' || ended.outcome === null) return before.promotionRefused;
  if (ended.outcome.refused) return ended.outcome.endedAt;
  return ended.outcome.ok ? null : before.promotionRefused;
}

/** The job was over before the look began, so any answer came after it. */
function answeredSince(before: Memory, { postgres, job, ended }: Look): boolean {
  if (job === null || job.outcome === null) return false;
  return postgres.sql.known || (ended === null && before.answeredSince);
}

function lapsed(before: Memory, { now, name, lease, cluster, postgres: { sql } }: Look): boolean {
  if (cluster.known && cluster.value.leader?.name !== name) return false;
  // Nobody has ever proven the key that it won, and cannot say how long it was cut off (simulator, ri0-11240).
  if (lease.deadline === null) return before.lapsed || (lease.holdsLeaderKey && !cluster.known);
  // After a standstill of the daemon the renewal may be quicker than the look (simulator, test-161829).
  if (now >= lease.deadline || lease.revivals > before.revivals) return true;
  return before.lapsed && !(sql.known && !sql.value.inRecovery);
}

/** After an outage it counts anew: this key may have outlived it by a moment, and those of others not (simulator, n5-3-3377). */
/** On another lease it may have been away between two looks, and those of others still may be (simulator, test-878187). */
function memberSince(before: Memory, now: number, own: Member | null): number | null {
  if (own === null) return null;
  return own.leaseId === before.memberLeaseId ? (before.memberSince ?? now) : now;
}

function primaryDownSince(before: Memory, look: Look): number | null {
  const { now, postgres, lease, job, ended } = look;
  if (!lease.holdsLeaderKey) return null;
  const { sql, ready, dataDirectory, control } = postgres;
  if (sql.known && !sql.value.inRecovery) return null;
  // A primary that turns us away is up, unless its directory was taken from under it; a standby serves no writes.
  const standby = control.known && control.value.state === 'in archive recovery';
  if (!sql.known && ready === 'accepting' && dataDirectory.kind === 'cluster' && !standby)
    return null;
  // Hours of replay are no time in which the new primary was down: its first look may fail.
  if (ended?.kind === 'promote' && ended.outcome?.ok === true) return now;
  // A planned stop that makes progress does not use up primary_start_timeout.
  const advancedAt = job !== null && STOPPING.includes(job.kind) ? job.heardAt : undefined;
  return Math.max(before.primaryDownSince ?? now, advancedAt ?? Number.NEGATIVE_INFINITY);
}

/**
 * No copy is put off because the last leader gave none (simulator, s39d38-255). One failure makes no pause, and has
 * the data compared before they are started.
 */
function underNextLeader(failed: Memory['failures']): Memory['failures'] {
  const clone = failed.findLast(({ kind }) => kind === 'clone');
  return failed.filter((one) => one === clone || !['rewind', 'clone'].includes(one.kind));
}

function failures(before: Memory, look: Look, healthy: boolean): Memory['failures'] {
  const { now, ended, job } = look;
  const failed = ended?.outcome?.ok === false && ended.outcome.fenced !== true;
  // A restart whose stop failed has tried no start.
  const stopFailed = ended?.kind === 'restart' && ended.phase === 'stopping';
  if (failed && !stopFailed && COUNTED.includes(ended.kind)) {
    const { endedAt: at, why, notBegun } = ended.outcome;
    const failure = { kind: ended.kind, at, why, ...(notBegun ? { notBegun } : {}) };
    return [...before.failures, failure].slice(-FAILURES_KEPT);
  }
  if (ended?.outcome?.ok === true && ended.kind === 'clone') return [];
  if (before.failures.length === 0) return before.failures;
  // Without a leader nobody streams, and whoever may not promote again leaves the cluster without one.
  const last = before.failures.findLast(({ kind }) => kind === 'promote')?.at ?? now;
  const tries = job?.kind === 'promote' && job.outcome === null;
  const over = !tries && (now - last >= PROMOTION_FORGOTTEN_MS || isAnotherElection(look));
  // A rejoin is over when the standby streams; a promotion that failed leaves a healthy standby behind.
  return before.failures.filter(({ kind }) => (kind === 'promote' ? !over : !healthy));
}

/**
 * The one that this node left to others has its primary, or an operator asks for this node under the winner. In the next
 * one they may wait for it (simulator, test-357904).
 */
function isAnotherElection({ cluster, name: own }: Look): boolean {
  if (!cluster.known) return false;
  const { leader, members, failover } = cluster.value;
  if (leader === null || leader.name === own) return false;
  const isPrimary = members.some(({ name, role }) => name === leader.name && role === 'primary');
  return isPrimary || failover?.candidate === own;
}
