/**
 * The interface to the guard, a separate process that kills PostgreSQL at the deadline if the daemon is
 * dead, frozen or blocked (rule S1). `Fence` owns it. The simulator has its own implementation.
 */
import type { GuardFacts } from '../core/model/model.ts';

export interface Guard {
  /**
   * Adopts the guard of a previous run or starts one, and supervises it from then on. The daemon calls this
   * before it touches PostgreSQL. Returns the adopted guard's deadline in monotonic ms, which may have
   * passed, or null if the guard is not armed.
   * @throws GuardError if no guard can be started
   */
  open(): Promise<number | null>;

  /** Has all PostgreSQL processes killed by `deadline` (monotonic ms). Never blocks or throws. */
  arm(deadline: number): void;

  /** Only for a paused cluster, or a server known to be stopped or in recovery. Never blocks or throws. */
  disarm(): void;

  /**
   * Waits until the guard has confirmed the latest command and, if it is armed, has not fired.
   * @throws GuardError if that does not happen within `timeoutMs`
   */
  ready(timeoutMs: number): Promise<void>;

  facts(): GuardFacts;

  /** Ends supervision. With `stopGuard` the guard exits too, because there is nothing left to fence. */
  close(stopGuard: boolean): void;
}

/** No working guard is available. The message gives the cause and the remedy. */
export class GuardError extends Error {
  override readonly name = 'GuardError';
}

/** For `tenure.guard: off`: nothing stops PostgreSQL while the daemon is dead or frozen. */
export const noGuard: Guard = {
  open: async () => null,
  arm: () => undefined,
  disarm: () => undefined,
  ready: async () => undefined,
  facts: () => ({ state: 'off', pid: null }),
  close: () => undefined,
};
