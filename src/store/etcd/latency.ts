import { type Clock, TimeoutError, within } from '../../base/clock.ts';

/**
 * How long an etcd endpoint has recently needed for one kind of request. Time limits start short, so that a dead member
 * is left quickly, and follow this measure, so that a member that is always late stays usable (rule S11).
 */
export class Latency {
  #ms = 0;

  /** Rises at once and falls gradually. */
  took(ms: number): void {
    this.#ms = Math.max(ms, 0.75 * this.#ms);
  }

  forget(): void {
    this.#ms = 0;
  }

  /** The time limit for the next request, ms. */
  limit(leastMs: number): number {
    return Math.max(leastMs, 2 * this.#ms);
  }
}

/**
 * As `within`, for a limit that may grow meanwhile, when an earlier request gets its late answer.
 * @throws TimeoutError
 */
export async function withinLimit<T>(
  clock: Clock,
  limit: () => number,
  what: string,
  work: Promise<T>,
): Promise<T> {
  for (let waitedMs = 0; ;) {
    const limitMs = limit();
    try {
      return await within(clock, limitMs - waitedMs, what, work);
    } catch (error) {
      if (!(error instanceof TimeoutError)) throw error;
      if (limit() <= limitMs)
        throw new TimeoutError(`${what}: no answer in ${Math.round(limitMs)} ms`);
      waitedMs = limitMs;
    }
  }
}
