/**
 * Tracks standbys' progress across HA cycles, since PostgreSQL has no event for one that disconnects or stalls
 * (rule F1; contract 5.15).
 */
import type { ClusterView, Unconfirmed } from '../model/cluster.ts';
import type { Urls } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import { nameKey } from '../model/names.ts';
import type { PostgresFacts, SqlFacts } from '../model/server.ts';
import type { Settings } from '../model/settings.ts';
import { NO_WAITS, rememberWaits, type WaitMemory } from './unconfirmed-commits.ts';

export interface StandbyProgress {
  readonly flushLsn: number;
  /** When `flushLsn` last moved, or when the standby was first seen behind the primary. */
  readonly movedAt: number;
  readonly caughtUp?: true;
  /** Commits have waited for it in vain, and it has flushed nothing since. */
  readonly heldUpCommits?: true;
  /** When the standby could last confirm commits. The wait for it counts from then. */
  readonly streamingAt: number;
  readonly gone?: true;
  /** It reconnected `at`, too recently to be waited for anew; `lostAt` was its `streamingAt` before. */
  readonly returned?: { readonly at: number; readonly lostAt: number };
  /** Time of its last reply, by its own clock. */
  readonly repliedAt?: string;
  /** That reply arrived later than this, by the leader's clock. */
  readonly repliedAfter?: number;
  /** It has not yet replayed up to `lsn`, which another standby had replayed `at`. */
  readonly replayBehind?: { readonly lsn: number; readonly at: number };
}

export interface NamesInForce {
  readonly names: string;
  /**
   * Own flushed position right after, bytes: nothing above it was acknowledged under other names. Null: a
   * standby, which acknowledges nothing; then it is the first that is seen after the promotion.
   */
  readonly lsn: number | null;
  /** The user's own value was asked for. */
  readonly ofUser: boolean;
}

/** A primary as it was first seen after its start. */
export interface Recovered {
  /** Start of its postmaster, as PostgreSQL says it. */
  readonly startedAt: string;
  /** Own flushed position then, bytes: every commit that recovery found is below. */
  readonly lsn: number;
}

export interface StreamingMemory {
  /**
   * When the server was asked for all of this: a slow store may have answered seconds later, and nothing of that
   * time is known. Not there: no primary was looked at.
   */
  readonly lookedAt?: number;
  /** Since when this node has run as a primary; null while it does not. */
  readonly primarySince: number | null;
  /** synchronous_standby_names that this agent brought into force for every process. */
  readonly inForce: NamesInForce | null;
  /** A write of `/sync` may still take effect: until another one has, nothing is built on what is seen. */
  readonly syncUnsettled: boolean;
  /** Since when commits have been waiting for standbys without a break; null while none waits. */
  readonly waitingSince: number | null;
  /** What recovery had left of the server that runs: see {@link Recovered}. */
  readonly recovered: Recovered | null;
  /** By application name in lower case. */
  readonly standbys: Readonly<Record<string, StandbyProgress>>;
  /** Commits that wait, and those that were given up. */
  readonly waits: WaitMemory;
}

export const NO_STREAMING: StreamingMemory = {
  primarySince: null,
  inForce: null,
  syncUnsettled: false,
  waitingSince: null,
  recovered: null,
  standbys: {},
  waits: NO_WAITS,
};

/** Who is away or stands still was so then: since that time nobody has looked (simulator, wi2-52). */
export function lookedAt({
  memory,
  now,
}: {
  readonly memory: { readonly streaming: StreamingMemory };
  readonly now: number;
}): number {
  return memory.streaming.lookedAt ?? now;
}

/** Commits that have waited this long for a standby that does not move find it stalled, ms. */
const STALL_MS = 1000;

/** Connected, and yet it confirms nothing of what commits are waiting for. */
export function isStalled(memory: StreamingMemory, name: string, now: number): boolean {
  const { waitingSince, standbys } = memory;
  const progress = standbys[nameKey(name)];
  if (waitingSince === null || progress === undefined) return false;
  return now - waitingSince >= STALL_MS && now - progress.movedAt >= STALL_MS;
}

const REPLAY_LATE_MS = 3000;

/** The standby's replay is seconds behind that of another standby, so its promotion would take longer. */
export function replaysLate({ standbys }: StreamingMemory, name: string, now: number): boolean {
  return now - (standbys[nameKey(name)]?.replayBehind?.at ?? now) >= REPLAY_LATE_MS;
}

/** A connection that ends sooner does not renew the wait: a standby that keeps failing would hold commits for ever. */
const STABLE_MS = 2000;

/** Commits after a promotion come before the checkpoint, and before `/history`, for so long, ms. */
const COMMITS_FIRST_MS = 1000;

/**
 * A new primary whose commits wait for a standby: that one's disk, and this one's, are theirs before
 * they are a checkpoint's, which writes all that replay has left.
 */
export function commitsComeFirst(
  { primarySince }: StreamingMemory,
  mode: Settings['synchronousMode'],
  now: number,
): boolean {
  // Otherwise there may be no other look for a whole loop_wait.
  if (mode === 'off' || primarySince === null) return false;
  return now - primarySince < COMMITS_FIRST_MS;
}

/** Longer than a look takes, even with a slow store: retry_timeout is less than ttl / 2. At least, ms. */
const STOOD_STILL_MS = 5000;

/**
 * The part of a gap between two HA cycles that is not held against standbys. If this machine was frozen, they had
 * nothing to confirm. Part of a shorter gap still counts, so that the wait also ends when every cycle is slow.
 */
function unobservedMs(gapMs: number, { ttlMs = 30_000, standbyTimeoutMs }: StreamingLook): number {
  if (gapMs >= Math.max(ttlMs / 2, STOOD_STILL_MS)) return gapMs;
  return standbyTimeoutMs === undefined ? 0 : Math.max(0, gapMs - standbyTimeoutMs / 2);
}

function withoutGap(before: StreamingMemory, now: number, cycle: StreamingLook): StreamingMemory {
  const still = unobservedMs(now - (before.lookedAt ?? now), cycle);
  if (still === 0) return before;
  const standbys = Object.entries(before.standbys).map(([name, progress]) => {
    const { movedAt, streamingAt } = progress;
    // A standby that streamed in the last cycle counts as streaming until this one finds otherwise.
    const at = streamingAt === before.lookedAt ? now : streamingAt + still;
    return [name, { ...progress, movedAt: movedAt + still, streamingAt: at }];
  });
  return {
    ...before,
    lookedAt: now,
    waitingSince: before.waitingSince === null ? null : before.waitingSince + still,
    standbys: Object.fromEntries(standbys),
  };
}

interface StreamingLook {
  readonly name: string;
  /** Time that the lease is granted for; not there: as by default. */
  readonly ttlMs?: number;
  readonly standbyTimeoutMs?: number | undefined;
  /** When all had answered; not there: at once. */
  readonly now?: number;
  /** Members by name, also those whose keys are away for a moment. */
  readonly members?: Urls;
}

/** @param now when the server was asked */
export function rememberStreaming(
  earlier: StreamingMemory,
  now: number,
  postgres: Pick<PostgresFacts, 'sql' | 'postmaster'>,
  cluster: Known<ClusterView>,
  cycle: StreamingLook,
): StreamingMemory {
  const { name, now: answeredAt = now, members: known = {} } = cycle;
  if (postgres.postmaster.kind === 'none') return NO_STREAMING;
  // No answer says nothing about the standbys (S4).
  if (!postgres.sql.known) return earlier;
  const before = withoutGap(earlier, now, cycle);
  const sql = postgres.sql.value;
  const inForce = stillInForce(before.inForce, sql);
  if (sql.inRecovery) return inForce?.lsn === null ? { ...NO_STREAMING, inForce } : NO_STREAMING;
  const present = cluster.known ? namesOf(cluster.value) : null;
  const members = present && [...present, ...Object.keys(known)].map(nameKey);
  const kept = Object.entries(before.standbys)
    .filter(([name]) => members?.includes(name) !== false)
    .map(([name, progress]) => [name, asGone(progress, before, answeredAt)]);
  const streaming = progressOf({ ...before, lookedAt: earlier.lookedAt ?? now }, now, sql, members);
  return {
    lookedAt: now,
    primarySince: before.primarySince ?? now,
    inForce,
    syncUnsettled: before.syncUnsettled,
    waitingSince: sql.commitsWait ? (before.waitingSince ?? now) : null,
    recovered: recovered(before.recovered, sql),
    standbys: { ...Object.fromEntries(kept), ...streaming },
    waits: rememberWaits(waitsOf(before, sql), sql, ownUnconfirmed(name, sql, cluster)),
  };
}

/** Whose key is away for a moment is still awaited as a standby that `/sync` names (simulator, b7-4-1234). */
function namesOf({ members, sync }: ClusterView): readonly string[] {
  return [...members.map(({ name }) => name), ...(sync?.standbys ?? [])];
}

function stillInForce(before: NamesInForce | null, sql: SqlFacts): NamesInForce | null {
  if (before === null || before.names !== sql.synchronousStandbyNames) return null;
  return before.lsn !== null || sql.inRecovery ? before : { ...before, lsn: sql.currentLsn };
}

/** Another postmaster has recovered more, even if nobody saw that none ran in between. */
function recovered(
  before: Recovered | null,
  { postmasterStartTime: startedAt, currentLsn }: SqlFacts,
): Recovered | null {
  if (before?.startedAt === startedAt) return before;
  return currentLsn === null ? null : { startedAt, lsn: currentLsn };
}

/** With its server every client that waited has lost its connection, and was told of nothing (simulator, c5-4-41). */
function waitsOf({ waits, recovered: former }: StreamingMemory, sql: SqlFacts): WaitMemory {
  const isSame = former === null || former.startedAt === sql.postmasterStartTime;
  return isSame ? waits : { ...waits, waiting: [], ended: [] };
}

/** What this primary has published of its present life. */
function ownUnconfirmed(
  name: string,
  { timeline }: SqlFacts,
  cluster: Known<ClusterView>,
): Unconfirmed | null {
  const published = cluster.known ? cluster.value.unconfirmed : null;
  return published?.leader === name && published.timeline === timeline ? published : null;
}

/** A standby that streamed in the last cycle may have done so until PostgreSQL answered in this one. */
function asGone(
  progress: StandbyProgress,
  { lookedAt }: StreamingMemory,
  answeredAt: number,
): StandbyProgress {
  if (progress.gone) return progress;
  const { returned, ...rest } = progress;
  if (progress.streamingAt !== lookedAt) return { ...rest, gone: true };
  const brief = returned !== undefined && answeredAt - returned.at < STABLE_MS;
  return { ...rest, streamingAt: brief ? returned.lostAt : answeredAt, gone: true };
}

function progressOf(
  before: StreamingMemory,
  now: number,
  sql: SqlFacts,
  members: readonly string[] | null,
): Record<string, StandbyProgress> {
  const senders = sql.walSenders.filter(
    ({ state, applicationName }) =>
      state === 'streaming' && members?.includes(nameKey(applicationName)) !== false,
  );
  const bestReplayLsn = Math.max(0, ...senders.map(({ replayLsn }) => replayLsn ?? 0));
  const found: Record<string, StandbyProgress> = {};
  for (const { applicationName, flushLsn, replayLsn, repliedAt } of senders) {
    if (flushLsn === null) continue;
    const name = nameKey(applicationName);
    const last = before.standbys[name];
    const caughtUp = flushLsn >= (sql.currentLsn ?? 0);
    const moved = flushLsn !== last?.flushLsn || caughtUp || last.caughtUp;
    const flushing = { flushLsn, movedAt: moved ? now : last.movedAt, streamingAt: now };
    const stalled = isStalled({ ...before, standbys: { [name]: flushing } }, name, now);
    const replied = repliedAt !== last?.repliedAt || flushLsn !== last?.flushLsn;
    const repliedAfter = replied ? before.lookedAt : last?.repliedAfter;
    found[name] = {
      ...flushing,
      ...(stalled && { streamingAt: Math.min(last?.streamingAt ?? now, flushing.movedAt) }),
      ...((stalled || (!moved && last.heldUpCommits)) && { heldUpCommits: true }),
      ...(caughtUp && { caughtUp }),
      ...(repliedAt !== undefined && { repliedAt }),
      ...(repliedAfter !== undefined && { repliedAfter }),
      ...recentReturn(last, now),
      ...replayBehind(last, now, replayLsn ?? bestReplayLsn, bestReplayLsn),
    };
  }
  return found;
}

function recentReturn(
  last: StandbyProgress | undefined,
  now: number,
): Pick<StandbyProgress, 'returned'> {
  const returned = last?.gone ? { at: now, lostAt: last.streamingAt } : last?.returned;
  return returned !== undefined && now - returned.at < STABLE_MS ? { returned } : {};
}

function replayBehind(
  last: StandbyProgress | undefined,
  now: number,
  replayLsn: number,
  bestLsn: number,
): Pick<StandbyProgress, 'replayBehind'> {
  if (replayLsn >= bestLsn) return {};
  const pending = last?.replayBehind;
  return { replayBehind: pending && replayLsn < pending.lsn ? pending : { lsn: bestLsn, at: now } };
}
