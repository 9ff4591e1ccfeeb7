/** The arithmetic of the lease (rule S1, F2). All values are milliseconds. */

/** The assumed maximum drift between the clocks of two machines during one lease. */
export function driftMs(ttlMs: number): number {
  return Math.max(50, ttlMs / 1000);
}

/** PostgreSQL may accept writes until this time. `sentAt` is when the proven renewal was sent. */
export function leaseDeadline(sentAt: number, grantedMs: number): number {
  return sentAt + grantedMs - driftMs(grantedMs);
}

/**
 * The number of renewals per TTL on a leader. etcd checks for expired leases every 500 ms. With exactly six renewals
 * and a usual `ttl`, expiry would stay in phase with that check, and some leaders would always expire almost 500 ms
 * late.
 */
const RENEWALS = 6.2;

/** How often a leader renews (F2). */
export function leaderRenewalMs(ttlMs: number): number {
  return Math.max(300, ttlMs / RENEWALS);
}

/** How often a replica keeps its member key alive (F2). */
export function memberRenewalMs(ttlMs: number): number {
  return Math.max(300, ttlMs / 3);
}

/** One round of renewal may take this long before the next is tried. */
export function renewalTimeoutMs(ttlMs: number, retryTimeoutMs: number): number {
  return Math.max(300, Math.min(retryTimeoutMs, ttlMs / 4));
}

/** Stages of stopping a primary whose lease cannot be proven, as time left until the deadline (S1). */
export const fenceStages = {
  /** Immediate stop: SIGQUIT to the postmaster. */
  immediateMs: 250,
  /** SIGSTOP, then SIGKILL to every process of the instance. */
  killMs: 100,
} as const;

/** A fast stop is begun only when this much time is left: some seconds, less for short leases. */
export function gracefulStopMs(ttlMs: number): number {
  return Math.max(600, Math.min(3000, ttlMs / 5));
}

/** A promotion is begun only when the lease is good for this much longer. */
export function promotionMarginMs(ttlMs: number): number {
  return gracefulStopMs(ttlMs) + 200;
}

/** The delay before the next rejoin attempt: 1 s, doubled after each failure, and at most a minute. */
export function rejoinBackoffMs(failures: number): number {
  return failures <= 0 ? 0 : Math.min(60_000, 1000 * 2 ** (failures - 1));
}

/** A margin on top of all the timeouts of an HA cycle. */
const STUCK_AFTER_MS = 10_000;

/** The HA loop is stuck if a cycle takes longer than this (F2). */
export function longestCycleMs({
  ttlMs,
  loopWaitMs,
  retryTimeoutMs,
}: Readonly<Record<'ttlMs' | 'loopWaitMs' | 'retryTimeoutMs', number>>): number {
  return loopWaitMs + 2 * retryTimeoutMs + ttlMs + STUCK_AFTER_MS;
}

/** The longest that a candidate waits for missing or unresponsive members that may have more WAL. */
export function awaitOthersMs(ttlMs: number): number {
  return Math.min(ttlMs, 5000);
}
