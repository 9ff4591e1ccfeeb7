/**
 * Retries towards etcd, from cockatiel's error policies and backoffs. Its RetryPolicy cannot run them: it always sleeps
 * on the global setTimeout, which the simulator cannot control and a shutdown cannot interrupt.
 */
import {
  ExponentialBackoff,
  handleType,
  handleWhenResult,
  type IBackoffFactory,
  noJitterGenerator,
  type Policy,
} from 'cockatiel';
import { StoreUnavailable } from './keyvalue.ts';

export type Backoff = IBackoffFactory<void>;

/** Without jitter, so that failover times are reproducible. */
export function doubling(firstMs: number, longestMs: number): Backoff {
  return new ExponentialBackoff({
    generator: noJitterGenerator,
    initialDelay: firstMs,
    maxDelay: longestMs,
  });
}

/** A write got no response: etcd may or may not have applied it. */
export const UNKNOWN_OUTCOME: Policy = handleType(
  StoreUnavailable,
  (error) => error.mayHaveHappened,
);

/** The attempt returned null: it got no usable response. */
export const NO_RESULT: Policy = handleWhenResult((result) => result === null);

export interface RetryOptions {
  /** The errors and results to retry. */
  readonly on: Policy;
  /** Including the first one. Unlimited if absent. */
  readonly attempts?: number;
  readonly hasTime?: () => boolean;
  /** If absent, the next attempt starts immediately. */
  readonly pause?: { readonly backoff: Backoff; readonly wait: (ms: number) => Promise<void> };
}

/** Returns the result of the last attempt, or throws its error. */
export async function retry<T>(
  { on, attempts = Infinity, hasTime = (): boolean => true, pause }: RetryOptions,
  run: (retries: number) => Promise<T>,
): Promise<T> {
  let delay = pause?.backoff.next();
  for (let retries = 0; ; retries += 1) {
    const mayRetry = (): boolean => retries + 1 < attempts && hasTime();
    try {
      const result = await run(retries);
      if (!(on.options.resultFilter(result) && mayRetry())) return result;
    } catch (error) {
      if (!(on.options.errorFilter(error) && mayRetry())) throw error;
    }
    if (delay) await pause?.wait(delay.duration);
    delay = delay?.next();
  }
}
