/**
 * Finds the standbys that confirm WAL, but many times later than another standby does. The cause may be a slow disk, a
 * lossy link or a lack of processor time. All standbys get the same WAL, so a heavy load alone marks none of them.
 */

/** How late a standby has recently flushed the primary's WAL. */
export interface FlushLag {
  readonly meanMs: number;
  /**
   * The time in which it has been late, less the time in which it has kept up since. So a stall of the other standby
   * does not start the count again. Only the time in which it had WAL to flush counts.
   */
  readonly slowForMs: number;
}

/** The mean follows a change within about this time. */
const MEAN_OVER_MS = 2000;
/** One sample stands for no more time than this, and for no longer a lag, so that a single stall is soon forgotten. */
const SAMPLE = { longestMs: 500, longestLagMs: 1000 };
/** A standby is slow from this mean lag on, if that is also so many times the best standby's. */
const SLOW = { ms: 25, times: 4, forMs: 4000, rememberedMs: 6000 };
/** No distance explains this lag, so it even overrules the operator's preferences. */
const VERY_SLOW_MS = 150;

/** Idle time counts for this share of the time in which a standby keeps up, so that a rare writer still shows a slow one. */
const IDLE_SHARE = 0.1;

const NO_LAG: FlushLag = { meanMs: 0, slowForMs: 0 };

export interface LagSample {
  readonly lagMs: number;
  /** The time since the previous sample. */
  readonly sinceMs: number;
  /** The lowest mean of all streaming standbys. */
  readonly bestMs: number;
}

export function withSample(before: FlushLag | undefined, sample: LagSample): FlushLag {
  const { meanMs: formerMs, slowForMs } = before ?? NO_LAG;
  const sinceMs = Math.min(sample.sinceMs, SAMPLE.longestMs);
  const lagMs = Math.min(sample.lagMs, SAMPLE.longestLagMs);
  const meanMs = formerMs + ((lagMs - formerMs) * sinceMs) / MEAN_OVER_MS;
  const isLate = meanMs >= Math.max(SLOW.ms, SLOW.times * sample.bestMs);
  const totalMs = slowForMs + (isLate ? sinceMs : -sinceMs);
  return { meanMs, slowForMs: Math.max(0, Math.min(totalMs, SLOW.rememberedMs)) };
}

/** Without WAL, a standby cannot show that it has recovered, and would stay behind a `nofailover` standby for good. */
export function afterIdling(before: FlushLag | undefined, ms: number): FlushLag | undefined {
  if (before === undefined || before.slowForMs === 0) return before;
  return { ...before, slowForMs: Math.max(0, before.slowForMs - IDLE_SHARE * ms) };
}

export function isSlow({ slowForMs }: FlushLag = NO_LAG): boolean {
  return slowForMs >= SLOW.forMs;
}

export function isVerySlow(lag: FlushLag = NO_LAG): boolean {
  return isSlow(lag) && lag.meanMs >= VERY_SLOW_MS;
}
