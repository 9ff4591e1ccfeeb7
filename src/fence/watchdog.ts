/**
 * The interface to the hardware watchdog, which resets the machine unless it is pinged within its timeout.
 * It works even if the daemon, the guard and the kernel's scheduler have all failed.
 */
import type { WatchdogFacts } from '../core/model/model.ts';

export interface Watchdog {
  /**
   * When the machine is reset unless another renewal is confirmed, in monotonic ms. Null if no reset is
   * due.
   */
  readonly resetAt: number | null;

  /** The pending activation or change of timeout, or null if there is none. Never rejects. */
  readonly changing: Promise<void> | null;

  /**
   * Reports a confirmed renewal that lasts until `deadline` (monotonic ms). Pings the device if its timeout
   * ends before the lease does, and begins to activate an inactive device. Never blocks or throws.
   * @param leaseTtlMs the ttl of the renewed lease, which may be shorter than the current setting
   */
  proven(deadline: number, leaseTtlMs?: number): void;

  /**
   * Activates the watchdog before PostgreSQL becomes a primary. Mode `automatic` ignores a failure.
   * @param deadline the latest allowed time of a reset, in monotonic ms; by default that of the last
   * renewal
   * @throws WatchdogError if the watchdog is required and cannot be activated with a short enough timeout
   */
  ready(deadline?: number): Promise<void>;

  /**
   * Turns the watchdog off. Only for a paused cluster, or a server known to be stopped or in recovery.
   * Never blocks or throws.
   */
  release(): void;

  facts(): WatchdogFacts;

  /** Turns the watchdog off if `stopped`. Otherwise its timer keeps running after the daemon exits. */
  close(stopped: boolean): void;
}

/** The watchdog cannot be used. The message names the device and the cause. */
export class WatchdogError extends Error {
  override readonly name = 'WatchdogError';
}

/** The device does not accept so short a timeout, and keeps its previous one. */
export class TimeoutRefused extends WatchdogError {}

/** `watchdog.mode: off` */
export const noWatchdog: Watchdog = {
  resetAt: null,
  changing: null,
  proven: () => undefined,
  ready: async () => undefined,
  release: () => undefined,
  facts: () => ({ state: 'off', failure: null }),
  close: () => undefined,
};
