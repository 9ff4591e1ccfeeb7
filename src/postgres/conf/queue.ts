/** Runs writes of the configuration files in order, so that one that timed out never overwrites a later one. */
import pLimit from 'p-limit';
import { type Clock, within } from '../../base/clock.ts';
import { PostgresError } from '../postgres.ts';

/**
 * Timeout for one configuration change. With an observation, it must stay below the limit in
 * core/memory/unresponsive.ts.
 */
export const CHANGE_MS = 5000;

export class SerialQueue {
  readonly #clock: Clock;
  readonly #inTurn = pLimit(1);
  /** The operation that has timed out but is still running, if any. */
  #overdue: string | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs `work` after all earlier operations, without a timeout. Jobs use this. */
  next<T>(work: () => Promise<T>): Promise<T> {
    return this.#inTurn(work);
  }

  /**
   * Runs `work` with a timeout, for the HA loop. After `ms`, started work continues and queued work is dropped.
   * Fails at once while an earlier operation is overdue, or each HA cycle would block another thread.
   * @throws TimeoutError, or PostgresError if an earlier operation is overdue
   */
  async take<T>(what: string, ms: number, work: () => Promise<T>): Promise<T> {
    if (this.#overdue !== null)
      throw new PostgresError(
        `${what}: an earlier operation (${this.#overdue}) has not finished yet`,
      );
    const operation = { runs: false, timedOut: false };
    const turn = this.next(async () => {
      if (operation.timedOut) throw new PostgresError(`${what}: timed out in the queue`);
      operation.runs = true;
      try {
        return await work();
      } finally {
        operation.runs = false;
        this.#overdue = null;
      }
    });
    try {
      return await within(this.#clock, ms, what, turn);
    } finally {
      operation.timedOut = true;
      if (operation.runs) this.#overdue = what;
    }
  }
}
