/**
 * Computes the watchdog's timeout, and by when PostgreSQL must be stopped so that an etcd outage alone does not reset
 * the machine (rule S1; field D5).
 */
import { driftMs, gracefulStopMs, leaderRenewalMs } from './timing.ts';

export interface WatchdogPolicy {
  readonly mode: 'off' | 'automatic' | 'required';
  /** ms before the end of the lease; null: half of ttl. */
  readonly safetyMarginMs: number | null;
}

/** The time allowed from sending a renewal until it is proven and the watchdog is fed. */
const PROOF_MS = 1000;
/** The time allowed to see that PostgreSQL has exited and to disable the watchdog. */
const DISARM_MS = 500;
/** The time allowed to set the device's timeout. It usually takes 20 ms. */
const SETTING_MS = 250;

/** The timeout to request, in the whole seconds that the device supports; 0 if `ttl` is too short. */
export function watchdogSeconds(ttlMs: number, { safetyMarginMs }: WatchdogPolicy): number {
  const wantedMs = safetyMarginMs === null ? ttlMs / 2 : ttlMs - safetyMarginMs;
  return Math.max(0, Math.floor(Math.min(wantedMs, ttlMs - driftMs(ttlMs) - PROOF_MS) / 1000));
}

/** The longest timeout that, requested at `now`, ends before `deadline` (monotonic ms), whole seconds. 0: none does. */
export function secondsBefore(deadline: number, now: number): number {
  return Math.max(0, Math.floor((deadline - now - SETTING_MS) / 1000));
}

/** Whether a keep-alive sent now would keep the machine running past `deadline` (field D5). */
export function keepsTooLong(now: number, timeoutMs: number, deadline: number): boolean {
  return now + timeoutMs > deadline;
}

/** By when PostgreSQL must be stopped when the watchdog resets the machine at `resetAt`, monotonic ms. */
export function stopBefore(resetAt: number): number {
  return resetAt - DISARM_MS;
}

/**
 * Why a watchdog with this timeout cannot be used; null if it can. The timeout must leave time to stop PostgreSQL after
 * a renewal is due, or the first failed renewal would reset the machine.
 */
export function watchdogTimeoutProblem(timeoutMs: number, ttlMs: number): string | null {
  const neededMs = leaderRenewalMs(ttlMs) + gracefulStopMs(ttlMs) + DISARM_MS;
  if (timeoutMs >= neededMs) return null;
  return `the watchdog timeout would be ${timeoutMs} ms, but ttl ${ttlMs} ms requires at least ${Math.ceil(neededMs)} ms: use a longer ttl or a smaller watchdog.safety_margin`;
}
