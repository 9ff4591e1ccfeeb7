/** Transactions that are safe to send twice, because the second attempt can detect the effect of the first. */
import type { Budget } from './calls.ts';
import { StoreRefused, StoreUnavailable } from './keyvalue.ts';
import { retry, UNKNOWN_OUTCOME } from './retry.ts';

/**
 * Runs `attempt`, and repeats it once within the budget if its outcome is unknown.
 * @param attempt receives true on the second run, and must then recognize the effect of the first as success
 */
export function repeatIfOutcomeUnknown<Result>(
  budget: Budget,
  attempt: (repeated: boolean) => Promise<Result>,
): Promise<Result> {
  let first: unknown;
  return retry({ on: UNKNOWN_OUTCOME, attempts: 2, hasTime: () => budget.leftMs > 0 }, (retries) =>
    attempt(retries > 0).catch((error: unknown) => {
      first ??= error;
      // Throw the first error: even if the second attempt certainly failed, the first may have been applied.
      throw error instanceof StoreUnavailable || error instanceof StoreRefused ? first : error;
    }),
  );
}

/** False only if it is certain that etcd did not apply the request. */
export function mayHaveHappened(error: unknown): boolean {
  if (error instanceof StoreUnavailable) return error.mayHaveHappened;
  return !(error instanceof StoreRefused);
}
