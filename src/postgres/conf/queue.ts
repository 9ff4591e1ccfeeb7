/** Runs writes of the configuration files in order, so that one that timed out never overwrites a later one. */
import { type Clock, within } from '../../base/clock.ts';
import { PostgresError } from '../postgres.ts';

/** For one change of the configuration, ms: together with a look it stays below what ends a silence (core/memory/unresponsive.ts). */
export const CHANGE_MS = 5000;

export class SerialQueue {
  readonly #clock: Clock;
  #last: Promise<unknown> = Promise.resolve();
  /** What goes on although nobody waits for it any more; null: nothing does. */
  #late: string | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** For a job, which has time: `work` begins when all that came before has ended. */
  next<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#last.then(work);
    this.#last = turn.catch(() => undefined);
    return turn;
  }

  /**
   * For the loop. After `ms` it is let go: then `work` goes on if it has begun, and never begins if not.
   * Behind a piece that is late already nobody waits, or each tick would hold one more thread.
   * @throws TimeoutError; PostgresError an earlier piece is late
   */
  async take<T>(what: string, ms: number, work: () => Promise<T>): Promise<T> {
    if (this.#late !== null)
      throw new PostgresError(`${what}: an earlier operation (${this.#late}) has not finished yet`);
    const piece = { runs: false, givenUp: false };
    const turn = this.next(async () => {
      if (piece.givenUp) throw new PostgresError(`${what}: timed out in the queue`);
      piece.runs = true;
      try {
        return await work();
      } finally {
        piece.runs = false;
        this.#late = null;
      }
    });
    try {
      return await within(this.#clock, ms, what, turn);
    } finally {
      piece.givenUp = true;
      if (piece.runs) this.#late = what;
    }
  }
}
