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
  /** When `flushLsn` last moved, or had nowhere to move to. */
  readonly movedAt: number;
  /** When it was last seen streaming; of one that is gone, when that was first seen. */
  readonly streamingAt: number;
  readonly gone?: true;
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
 * This daemon, or its machine, stood still: who was away then may have been there in between, and who confirmed nothing
 * had nothing to confirm. That time is held against no standby (simulator, pa1-4463).
 */
function sinceThen(before: StreamingMemory, now: number, ttlMs: number): StreamingMemory {
  const still = now - (before.lookedAt ?? now);
  if (still < Math.max(ttlMs / 2, STOOD_STILL_MS)) return before;
  const standbys = Object.entries(before.standbys).map(([name, progress]) => {
    const { movedAt, streamingAt } = progress;
    // Seen at that last look, it may be gone since: that is for the next one to find.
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
  { name, ttlMs = 30_000, now: answeredAt = now, members: known = {} }: StreamingLook,
): StreamingMemory {
  if (postgres.postmaster.kind === 'none') return NO_STREAMING;
  // No answer says nothing about the standbys (S4).
  if (!postgres.sql.known) return earlier;
  const before = sinceThen(earlier, now, ttlMs);
  const sql = postgres.sql.value;
  const inForce = stillInForce(before.inForce, sql);
  if (sql.inRecovery) return inForce?.lsn === null ? { ...NO_STREAMING, inForce } : NO_STREAMING;
  const present = cluster.known ? namesOf(cluster.value) : null;
  const members = present && [...present, ...Object.keys(known)].map(nameKey);
  const kept = Object.entries(before.standbys)
    .filter(([name]) => members?.includes(name) !== false)
    // It may have gone a moment ago: a slow store lets seconds pass from look to look (simulator, wc2-103), and this
    // daemon may have stood still in the middle of this one (a-1-1-805).
    .map(([name, progress]): [string, StandbyProgress] =>
      progress.gone !== true && progress.streamingAt === before.lookedAt
        ? [name, { ...progress, streamingAt: answeredAt, gone: true }]
        : [name, progress],
    );
  return {
    lookedAt: now,
    primarySince: before.primarySince ?? now,
    inForce,
    syncUnsettled: before.syncUnsettled,
    waitingSince: sql.commitsWait ? (before.waitingSince ?? now) : null,
    recovered: recovered(before.recovered, sql),
    standbys: { ...Object.fromEntries(kept), ...progressOf(before, now, sql, members) },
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

function progressOf(
  before: StreamingMemory,
  now: number,
  sql: SqlFacts,
  members: readonly string[] | null,
): Record<string, StandbyProgress> {
  const found: Record<string, StandbyProgress> = {};
  for (const sender of sql.walSenders) {
    const name = nameKey(sender.applicationName);
    const { flushLsn } = sender;
    if (sender.state !== 'streaming' || flushLsn === null) continue;
    if (members !== null && !members.includes(name)) continue;
    const last = before.standbys[name];
    const moved = flushLsn !== last?.flushLsn || flushLsn >= (sql.currentLsn ?? 0);
    const movedAt = moved ? now : last.movedAt;
    const stalled = isStalled(
      { ...before, standbys: { [name]: { flushLsn, movedAt, streamingAt: now } } },
      name,
      now,
    );
    found[name] = { flushLsn, movedAt, streamingAt: stalled ? (last?.streamingAt ?? now) : now };
  }
  return found;
}
