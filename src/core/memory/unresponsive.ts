/**
 * Tracks how long PostgreSQL or its disk has been unresponsive; an error such as "too many clients" or a statement
 * timeout counts as a response (rule F2).
 */
import type { PostgresFacts } from '../model/server.ts';
import type { Settings } from '../model/settings.ts';

type Limits = Pick<Settings, 'ttlMs' | 'hangTimeoutMs'>;

/** The minimum default of `tenure.hang_timeout`. */
const HUNG_MS = 10_000;
/** A hang takes at least this many failed probes, because one can fail on a busy machine. */
const MIN_FAILED_PROBES = 3;
/** Probes further apart than this start a new period, because the server was not watched in between. */
const MAX_PROBE_GAP_MS = 10_000;

/** The interval between probes of an unresponsive server. */
export const UNRESPONSIVE_PROBE_MS = 500;
/** By how much one probe may be shorter than the last, ms. */
const PROBE_JITTER_MS = 50;

interface Identity {
  readonly pid: number;
  readonly startTicks: number;
}

export interface ServerUnresponsiveness {
  /** The postmaster that has answered this daemon. One that never did may be unreachable rather than hung. */
  readonly answeredBy: Identity | null;
  /** When the first of the consecutive unanswered probes began; null if the last probe was answered. */
  readonly since: number | null;
  /** When the last unanswered probe ended. */
  readonly lastAt: number | null;
  /** The number of consecutive unanswered probes. */
  readonly looks: number;
  /** How long the last probe took, ms. */
  readonly probeMs?: number;
}

export const SERVER_RESPONSIVE: ServerUnresponsiveness = {
  answeredBy: null,
  since: null,
  lastAt: null,
  looks: 0,
};

/** @param jobRuns a job is running, which has its own timeouts and may be why PostgreSQL does not respond */
export function rememberUnresponsiveness(
  before: ServerUnresponsiveness,
  now: number,
  { postmaster, sql, silent }: PostgresFacts,
  jobRuns: boolean,
  probedAt: number = now,
): ServerUnresponsiveness {
  if (postmaster.kind !== 'alive') return SERVER_RESPONSIVE;
  const { pid, startTicks } = postmaster;
  const same = before.answeredBy?.pid === pid && before.answeredBy.startTicks === startTicks;
  const answeredBy = sql.known ? { pid, startTicks } : same ? before.answeredBy : null;
  if (silent === undefined || jobRuns || answeredBy === null)
    return { ...SERVER_RESPONSIVE, answeredBy };
  const continues = same && before.lastAt !== null && now - before.lastAt < MAX_PROBE_GAP_MS;
  return {
    answeredBy,
    since: continues ? before.since : probedAt,
    lastAt: now,
    ...(probedAt < now && { probeMs: now - probedAt }),
    looks: continues ? before.looks + 1 : 1,
  };
}

/** A server or disk that is unresponsive for this long is hung. */
export function hungAfterMs({ ttlMs, hangTimeoutMs }: Limits): number {
  return hangTimeoutMs ?? Math.max(ttlMs, HUNG_MS);
}

/** How long the oldest request to the data disk has been pending; 0 if none is. */
export function diskPendingMs({ diskPendingSince }: PostgresFacts, now: number): number {
  return now - (diskPendingSince ?? now);
}

/** The time includes the daemon's own waits for a processor, so it does not prove that the disk is at fault. */
export function pendingDiskText(postgres: PostgresFacts, now: number): string {
  const seconds = Math.round(diskPendingMs(postgres, now) / 1000);
  return `an access to the data directory has been pending for ${seconds} s, because the machine is overloaded or its disk is slow`;
}

/** How long the server or its disk has been hung; null if it is not, or that is not certain yet. */
export function hungMs(
  { since, looks }: Pick<ServerUnresponsiveness, 'since' | 'looks'>,
  now: number,
  limits: Limits,
): number | null {
  if (since === null || looks < MIN_FAILED_PROBES) return null;
  const silentMs = now - since;
  return silentMs >= hungAfterMs(limits) ? silentMs : null;
}

/**
 * A probe of a hung server takes seconds. Returns the wait after which the next probe ends just as the timeout does, if
 * a probe begun earlier would delay that; otherwise null.
 */
export function lastProbeInMs(
  silences: readonly Pick<ServerUnresponsiveness, 'since' | 'looks' | 'probeMs'>[],
  now: number,
  limits: Limits,
): number | null {
  const waits = silences.flatMap(({ since, looks, probeMs = 0 }) => {
    if (looks + 1 < MIN_FAILED_PROBES || since === null) return [];
    const leftMs = since + hungAfterMs(limits) - now;
    if (leftMs <= 0 || leftMs >= 2 * probeMs + UNRESPONSIVE_PROBE_MS) return [];
    return [Math.max(0, leftMs - probeMs) + PROBE_JITTER_MS];
  });
  return waits.length === 0 ? null : Math.min(...waits);
}

export interface DiskUnresponsiveness {
  /** Since when no pending disk request has completed; null if none is pending. */
  readonly since: number | null;
  /** The time of the last probe. */
  readonly lastAt: number | null;
  /** The flush LSN at that probe; null if unknown. */
  readonly flushedLsn: number | null;
  readonly looks: number;
  /** How long the last probe took, ms. */
  readonly probeMs?: number;
}

export const DISK_RESPONSIVE: DiskUnresponsiveness = {
  since: null,
  lastAt: null,
  flushedLsn: null,
  looks: 0,
};

/** An advancing flush LSN also counts as a response, so that a slow or busy disk is not taken for a hung one. */
export function rememberDisk(
  before: DiskUnresponsiveness,
  now: number,
  { postmaster, sql, diskPendingSince: pending }: PostgresFacts,
  probedAt: number = now,
): DiskUnresponsiveness {
  if (postmaster.kind !== 'alive' || !sql.known || sql.value.inRecovery) return DISK_RESPONSIVE;
  const flushedLsn = sql.value.currentLsn;
  if (pending === undefined) return { since: null, lastAt: now, flushedLsn, looks: 0 };
  const watched = before.lastAt !== null && now - before.lastAt < MAX_PROBE_GAP_MS;
  const stalled = watched && flushedLsn !== null && flushedLsn === before.flushedLsn;
  return {
    // A later request is pending, so the disk has completed the earlier one.
    since: stalled ? Math.max(before.since ?? pending, pending) : Math.max(probedAt, pending),
    lastAt: now,
    ...(probedAt < now && { probeMs: now - probedAt }),
    flushedLsn,
    looks: stalled ? before.looks + 1 : 1,
  };
}
