/** The faults that leave a machine slow or half-broken, with the same strength in the chaos runs and in the benchmark. */

/** A fault of one machine or one link may stop the commits for this long. */
export const LONGEST_OUTAGE_MS = 15_000;

export const LOSSY = { share: 0.3 };
export const LARGE_PACKETS = { largerThan: 1300 };
/** Each time, the link is down for longer than `takeover_after` and `standby_timeout`. */
export const FLAPPING = { downMs: 3000, upMs: 5000 };
export const WRITES_PER_SECOND = 5;
export const STARVED_CORES = 0.05;

/** Puts 8 kB into the WAL. The small rows of the writers could fit through a link that drops large packets. */
export const LARGE_RECORD = "SELECT pg_logical_emit_message(false, 'lab', repeat('x', 8000))";

/** @returns a violation, or false */
export const longOutage = (ms: number): string | false =>
  ms > LONGEST_OUTAGE_MS &&
  `no commit was acknowledged for ${Math.round(ms)} ms, allowed: ${LONGEST_OUTAGE_MS} ms`;

/** @returns a violation, or false */
export const soleCopies = (count: number): string | false =>
  count > 0 && `${count} acknowledged commits existed only on the sick machine`;
