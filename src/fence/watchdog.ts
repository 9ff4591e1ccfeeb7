/**
 * The seam to the hardware watchdog: a device that resets the machine when it hears nothing for its
 * timeout, whatever has become of the daemon, the guard and the kernel's scheduler (contract 5.18).
 */
import type { WatchdogFacts } from '../core/model/model.ts';

export interface Watchdog {
  /** When it resets the machine unless it hears of another proof, monotonic ms; null: it does not. */
  readonly resetAt: number | null;

  /** Until it is activated or has another timeout, or that has failed; null: nothing is changing. Never rejects. */
  readonly changing: Promise<void> | null;

  /**
   * Leadership was proven until `deadline` (monotonic ms): keeps the machine running for one timeout,
   * if that ends before the lease, and begins to activate a device that is not active. Never waits, never throws.
   * @param leaseTtlMs of the lease that was proven, which may be shorter than the ttl in force
   */
  proven(deadline: number, leaseTtlMs?: number): void;

  /**
   * Active, or not wanted; `automatic` goes on without. Awaited before PostgreSQL becomes a primary.
   * @param deadline by when it must reset the machine, monotonic ms; absent: as the last proof has it, if any
   * @throws WatchdogError it is required and cannot be activated, or not for so short a time
   */
  ready(deadline?: number): Promise<void>;

  /** Turns it off. Only on proof that PostgreSQL is stopped or in recovery, or in pause. Never waits, never throws. */
  release(): void;

  facts(): WatchdogFacts;

  /** `stopped`: as `release`. Otherwise it goes on counting after the end of this process. */
  close(stopped: boolean): void;
}

/** The message says what cannot be used, and why. */
export class WatchdogError extends Error {
  override readonly name = 'WatchdogError';
}

/** The device is as it was: it takes no timeout so short. */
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
