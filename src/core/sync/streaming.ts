/** Tracks standbys' progress across HA cycles, since PostgreSQL has no event for a disconnect or a stall (rule F1). */
import type { ClusterView, Unconfirmed } from '../model/cluster.ts';
import type { Urls } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import { nameKey } from '../model/names.ts';
import type { PostgresFacts, SqlFacts } from '../model/server.ts';
import type { Settings } from '../model/settings.ts';
import { afterIdling, type FlushLag, withSample } from './slow-standbys.ts';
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
  /** The standby reconnected after `at`, too recently to restart the wait. `lostAt` is its earlier `streamingAt`. */
  readonly returned?: { readonly at: number; readonly lostAt: number };
  /** Time of its last reply, by its own clock. */
  readonly repliedAt?: string;
  /** That reply arrived later than this, by the leader's clock. */
  readonly repliedAfter?: number;
  /** It has not yet replayed up to `lsn`, which another standby had replayed `at`. */
  readonly replayBehind?: { readonly lsn: number; readonly at: number };
  /** Absent: it has had no WAL to flush yet. */
  readonly flushLag?: FlushLag;
}

export interface NamesInForce {
  readonly names: string;
  /**
   * The flush LSN just after the names took effect: no later commit was acknowledged under other names. It is null on a
   * standby, and is set to the first LSN observed after the promotion.
   */
  readonly lsn: number | null;
  /** The names are the user's configured value, restored because the mode is off. */
  readonly ofUser: boolean;
}

/** A primary as it was first seen after its start. */
export interface Recovered {
  /** The postmaster's start time, as PostgreSQL reports it. */
  readonly startedAt: string;
  /** The flush LSN at that observation. Every recovered commit lies below it. */
  readonly lsn: number;
}

export interface StreamingMemory {
  /** When the primary was last queried; absent if it never was. The HA cycle may end seconds later if etcd is slow. */
  readonly lookedAt?: number;
  /** Since when this node has run as a primary; null while it does not. */
  readonly primarySince: number | null;
  /** The synchronous_standby_names that this daemon has applied to every server process. */
  readonly inForce: NamesInForce | null;
  /** A write of `/sync` may still take effect. The observed value is not relied on until another write succeeds. */
  readonly syncUnsettled: boolean;
  /** Since when commits have been waiting for standbys without a break; null while none waits. */
  readonly waitingSince: number | null;
  /** The end of the WAL that the running primary recovered at its start. */
  readonly recovered: Recovered | null;
  /** The progress of each standby, by application_name in lower case. */
  readonly standbys: Readonly<Record<string, StandbyProgress>>;
  /** The commits that wait for standbys, and those whose wait was cancelled. */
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

/** When the standbys were last observed. Absences and stalls are measured up to then, as nothing later is known. */
export function lookedAt({
  memory,
  now,
}: {
  readonly memory: { readonly streaming: StreamingMemory };
  readonly now: number;
}): number {
  return memory.streaming.lookedAt ?? now;
}

/** A standby is stalled once commits have waited, and it has flushed nothing, for this long. */
const STALL_MS = 1000;

/** Whether commits are waiting while the standby makes no progress. */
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

/** For this long after a promotion, commits take precedence over the checkpoint and `/history`. */
const COMMITS_FIRST_MS = 1000;

/**
 * Whether a new primary should postpone its checkpoint, whose writes would compete for the disks with the commits that
 * wait for a standby.
 */
export function commitsComeFirst(
  { primarySince }: StreamingMemory,
  mode: Settings['synchronousMode'],
  now: number,
): boolean {
  // With the mode off, the next HA cycle may be a whole loop_wait away.
  if (mode === 'off' || primarySince === null) return false;
  return now - primarySince < COMMITS_FIRST_MS;
}

/** A gap between HA cycles of at least this and ttl / 2 means a freeze: even a slow etcd times out sooner. */
const FROZEN_MS = 5000;

/**
 * The part of a gap between two HA cycles that is not held against standbys. If this machine was frozen, they had
 * nothing to confirm. Part of a shorter gap still counts, so that the wait also ends when every cycle is slow.
 */
function unobservedMs(gapMs: number, { ttlMs = 30_000, standbyTimeoutMs }: StreamingCycle): number {
  if (gapMs >= Math.max(ttlMs / 2, FROZEN_MS)) return gapMs;
  return standbyTimeoutMs === undefined ? 0 : Math.max(0, gapMs - standbyTimeoutMs / 2);
}

function withoutGap(before: StreamingMemory, now: number, cycle: StreamingCycle): StreamingMemory {
  const skippedMs = unobservedMs(now - (before.lookedAt ?? now), cycle);
  if (skippedMs === 0) return before;
  const standbys = Object.entries(before.standbys).map(([name, progress]) => {
    const { movedAt, streamingAt } = progress;
    // A standby that streamed in the last cycle counts as streaming until this one finds otherwise.
    const at = streamingAt === before.lookedAt ? now : streamingAt + skippedMs;
    return [name, { ...progress, movedAt: movedAt + skippedMs, streamingAt: at }];
  });
  return {
    ...before,
    lookedAt: now,
    waitingSince: before.waitingSince === null ? null : before.waitingSince + skippedMs,
    standbys: Object.fromEntries(standbys),
  };
}

interface StreamingCycle {
  readonly name: string;
  /** The lease's ttl; the default ttl if absent. */
  readonly ttlMs?: number;
  readonly standbyTimeoutMs?: number | undefined;
  /** When the observation was complete; if absent, the time of the query. */
  readonly now?: number;
  /** The members by name, including those whose keys are briefly missing. */
  readonly members?: Urls;
}

/** @param now when the server was asked */
export function rememberStreaming(
  earlier: StreamingMemory,
  now: number,
  postgres: Pick<PostgresFacts, 'sql' | 'postmaster'>,
  cluster: Known<ClusterView>,
  cycle: StreamingCycle,
): StreamingMemory {
  const { name, now: answeredAt = now, members: known = {} } = cycle;
  if (postgres.postmaster.kind === 'none') return NO_STREAMING;
  // A failed query says nothing about the standbys (S4).
  if (!postgres.sql.known) return earlier;
  const before = withoutGap(earlier, now, cycle);
  const sql = postgres.sql.value;
  const inForce = stillInForce(before.inForce, sql);
  if (sql.inRecovery) return inForce?.lsn === null ? { ...NO_STREAMING, inForce } : NO_STREAMING;
  const present = cluster.known ? namesOf(cluster.value) : null;
  const members = present && [...present, ...Object.keys(known)].map(nameKey);
  const remembered = Object.entries(before.standbys)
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
    standbys: { ...Object.fromEntries(remembered), ...streaming },
    waits: rememberWaits(waitsOf(before, sql), sql, ownUnconfirmed(name, sql, cluster)),
  };
}

/** Includes the standbys of `/sync`, which are still awaited while their member keys are briefly missing. */
function namesOf({ members, sync }: ClusterView): readonly string[] {
  return [...members.map(({ name }) => name), ...(sync?.standbys ?? [])];
}

function stillInForce(before: NamesInForce | null, sql: SqlFacts): NamesInForce | null {
  if (before === null || before.names !== sql.synchronousStandbyNames) return null;
  return before.lsn !== null || sql.inRecovery ? before : { ...before, lsn: sql.currentLsn };
}

/** A new start time means another recovery, even if no HA cycle saw the server down. */
function recovered(
  before: Recovered | null,
  { postmasterStartTime: startedAt, currentLsn }: SqlFacts,
): Recovered | null {
  if (before?.startedAt === startedAt) return before;
  return currentLsn === null ? null : { startedAt, lsn: currentLsn };
}

/** A restart disconnects all waiting clients without a reply, so their commits do not count as cancelled waits. */
function waitsOf({ waits, recovered: former }: StreamingMemory, sql: SqlFacts): WaitMemory {
  const isSame = former === null || former.startedAt === sql.postmasterStartTime;
  return isSame ? waits : { ...waits, waiting: [], ended: [] };
}

/** The unconfirmed commits that this primary has published for its current timeline. */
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
  const lags = senders.map(({ applicationName }) => before.standbys[nameKey(applicationName)]);
  const bestMs = Math.min(...lags.map((last) => last?.flushLag?.meanMs ?? Infinity));
  const sinceMs = now - (before.lookedAt ?? now);
  const found: Record<string, StandbyProgress> = {};
  for (const { applicationName, flushLsn, flushLagMs = 0, replayLsn, repliedAt } of senders) {
    if (flushLsn === null) continue;
    const name = nameKey(applicationName);
    const last = before.standbys[name];
    const caughtUp = flushLsn >= (sql.currentLsn ?? 0);
    const moved = flushLsn !== last?.flushLsn || caughtUp || last.caughtUp;
    const flushing = { flushLsn, movedAt: moved ? now : last.movedAt, streamingAt: now };
    const stalled = isStalled({ ...before, standbys: { [name]: flushing } }, name, now);
    const replied = repliedAt !== last?.repliedAt || flushLsn !== last?.flushLsn;
    const repliedAfter = replied ? before.lookedAt : last?.repliedAfter;
    // PostgreSQL keeps showing the lag of the last flush, both while a standby is idle and while it is stuck.
    const lagMs = Math.max(flushLagMs, now - flushing.movedAt);
    const isIdle = last === undefined || (caughtUp && flushLsn === last.flushLsn);
    const flushLag = isIdle
      ? afterIdling(last?.flushLag, sinceMs)
      : withSample(last.flushLag, { lagMs, sinceMs, bestMs });
    found[name] = {
      ...flushing,
      ...(flushLag && { flushLag }),
      ...(stalled && { streamingAt: Math.min(last?.streamingAt ?? now, flushing.movedAt) }),
      ...((stalled || (!moved && last.heldUpCommits)) && { heldUpCommits: true }),
      ...(caughtUp && { caughtUp }),
      ...(repliedAt !== undefined && { repliedAt }),
      ...(repliedAfter !== undefined && { repliedAfter }),
      ...recentReturn(last, before.lookedAt ?? now, now),
      ...replayBehind(last, now, replayLsn ?? bestReplayLsn, bestReplayLsn),
    };
  }
  return found;
}

/** @param missedAt the previous query. The standby may have streamed since then, which is seconds ago after a slow cycle. */
function recentReturn(
  last: StandbyProgress | undefined,
  missedAt: number,
  now: number,
): Pick<StandbyProgress, 'returned'> {
  const returned = last?.gone ? { at: missedAt, lostAt: last.streamingAt } : last?.returned;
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
