/** Transactions that may be sent twice, because the second can tell what became of the first. */
import type { Budget } from './calls.ts';
import { StoreRefused, StoreUnavailable } from './keyvalue.ts';
import { retry, UNKNOWN_OUTCOME } from './retry.ts';

/**
 * Once more, within the budget, when the outcome of the first try is unknown.
 * @param attempt gets true when it runs again; a transaction that failed because of its own first
 *   run has to recognise what that left behind
 */
export function settled(
  budget: Budget,
  attempt: (repeated: boolean) => Promise<boolean>,
): Promise<boolean> {
  let first: unknown;
  return retry({ on: UNKNOWN_OUTCOME, attempts: 2, hasTime: () => budget.leftMs > 0 }, (retries) =>
    attempt(retries > 0).catch((error: unknown) => {
      first ??= error;
      // The second answer may be certain about itself, but not about the first.
      throw error instanceof StoreUnavailable || error instanceof StoreRefused ? first : error;
    }),
  );
}

/** False only where it is certain that the store did nothing. */
export function mayHaveHappened(error: unknown): boolean {
  if (error instanceof StoreUnavailable) return error.mayHaveHappened;
  return !(error instanceof StoreRefused);
}
