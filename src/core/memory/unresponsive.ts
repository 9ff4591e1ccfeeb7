/**
 * Tracks how long PostgreSQL or its disk has been unresponsive; an error such as "too many clients" or a statement
 * timeout counts as a response (rule F2).
 */
import type { PostgresFacts } from '../model/server.ts';
import type { Settings } from '../model/settings.ts';

type Limits = Pick<Settings, 'ttlMs' | 'hangTimeoutMs'>;

/** The least default of `tenure.hang_timeout`, ms. */
const HUNG_MS = 10_000;
/** And not before it was looked at so many times: one failed look says nothing about a busy machine. */
const HUNG_LOOKS = 3;
/** Looks further apart than this are not one silence: nobody was there to hear, ms. */
const APART_MS = 10_000;

/** A silent server is looked at again after this time, ms. */
export const SILENT_LOOK_MS = 500;
/** By how much one probe may be shorter than the last, ms. */
const PROBE_JITTER_MS = 50;

interface Identity {
  readonly pid: number;
  readonly startTicks: number;
}

export interface Silence {
  /** The postmaster that has answered this agent: one that never did may just not be reached so. */
  readonly answeredBy: Identity | null;
  /** The first look of an unbroken row that heard nothing; null: it was heard at the last one. */
  readonly since: number | null;
  /** The last look of that row. */
  readonly lastAt: number | null;
  readonly looks: number;
  /** How long the last probe took, ms. */
  readonly probeMs?: number;
}

export const HEARD: Silence = { answeredBy: null, since: null, lastAt: null, looks: 0 };

/** @param working a job is in progress: it has deadlines of its own, and silence may be its doing */
export function rememberSilence(
  before: Silence,
  now: number,
  { postmaster, sql, silent }: PostgresFacts,
  working: boolean,
  probedAt: number = now,
): Silence {
  if (postmaster.kind !== 'alive') return HEARD;
  const { pid, startTicks } = postmaster;
  const same = before.answeredBy?.pid === pid && before.answeredBy.startTicks === startTicks;
  const answeredBy = sql.known ? { pid, startTicks } : same ? before.answeredBy : null;
  if (silent === undefined || working || answeredBy === null) return { ...HEARD, answeredBy };
  const goesOn = same && before.lastAt !== null && now - before.lastAt < APART_MS;
  return {
    answeredBy,
    since: goesOn ? before.since : probedAt,
    lastAt: now,
    ...(probedAt < now && { probeMs: now - probedAt }),
    looks: goesOn ? before.looks + 1 : 1,
  };
}

/** A silence of this length is a hang, ms. */
export function hungAfterMs({ ttlMs, hangTimeoutMs }: Limits): number {
  return hangTimeoutMs ?? Math.max(ttlMs, HUNG_MS);
}

/** How long the server, or its disk, has been hung, ms; null: it is not, or that is not certain yet. */
export function hungMs(
  { since, looks }: Pick<Silence, 'since' | 'looks'>,
  now: number,
  limits: Limits,
): number | null {
  if (since === null || looks < HUNG_LOOKS) return null;
  const silentMs = now - since;
  return silentMs >= hungAfterMs(limits) ? silentMs : null;
}

/**
 * A probe of a hung server takes seconds. Returns the wait after which the next probe ends just as the timeout does, if
 * a probe begun earlier would delay that; otherwise null.
 */
export function lastProbeInMs(
  silences: readonly Pick<Silence, 'since' | 'looks' | 'probeMs'>[],
  now: number,
  limits: Limits,
): number | null {
  const waits = silences.flatMap(({ since, looks, probeMs = 0 }) => {
    if (looks + 1 < HUNG_LOOKS || since === null) return [];
    const leftMs = since + hungAfterMs(limits) - now;
    if (leftMs <= 0 || leftMs >= 2 * probeMs + SILENT_LOOK_MS) return [];
    return [Math.max(0, leftMs - probeMs) + PROBE_JITTER_MS];
  });
  return waits.length === 0 ? null : Math.min(...waits);
}

export interface DiskSilence {
  /** Since when nothing that was begun on the disk has come to its end, monotonic ms; null: nothing is pending. */
  readonly since: number | null;
  /** The last look. */
  readonly lastAt: number | null;
  /** Flushed position at that look, bytes; null: unknown. */
  readonly flushedLsn: number | null;
  readonly looks: number;
  /** How long the last probe took, ms. */
  readonly probeMs?: number;
}

export const DISK_HEARD: DiskSilence = { since: null, lastAt: null, flushedLsn: null, looks: 0 };

/** WAL that was flushed is a sign of life too: a disk that is only slow, or busy, is none that hangs. */
export function rememberDisk(
  before: DiskSilence,
  now: number,
  { postmaster, sql, diskPendingSince: pending }: PostgresFacts,
  probedAt: number = now,
): DiskSilence {
  if (postmaster.kind !== 'alive' || !sql.known || sql.value.inRecovery) return DISK_HEARD;
  const flushedLsn = sql.value.currentLsn;
  if (pending === undefined) return { since: null, lastAt: now, flushedLsn, looks: 0 };
  const watched = before.lastAt !== null && now - before.lastAt < APART_MS;
  const still = watched && flushedLsn !== null && flushedLsn === before.flushedLsn;
  return {
    // A later request is pending, so the disk has completed the earlier one.
    since: still ? Math.max(before.since ?? pending, pending) : Math.max(probedAt, pending),
    lastAt: now,
    ...(probedAt < now && { probeMs: now - probedAt }),
    flushedLsn,
    looks: still ? before.looks + 1 : 1,
  };
}
