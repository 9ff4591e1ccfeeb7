/** Gets the cluster status for a scrape without letting a hung member delay the other metrics. */
import { type Clock, TimeoutError, within } from '../../base/clock.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';

/** How long a scrape waits when it can fall back on the previous status, ms. */
const SHORT_WAIT_MS = 300;
/** The wait without a previous status. It exceeds the collection's timeouts, and is below Prometheus's default of 10 s. */
const LONG_WAIT_MS = 3000;
/** Covers one scrape interval of 15 s. */
const MAX_AGE_MS = 20_000;

/** The returned function never rejects. It resolves with null when there is no recent status. */
export function statusForScrapes(
  clock: Clock,
  collect: () => Promise<ClusterStatus>,
  onError?: (error: unknown) => void,
): () => Promise<ClusterStatus | null> {
  let last: { readonly status: ClusterStatus; readonly at: number } | null = null;
  const refresh = async (): Promise<ClusterStatus> => {
    const status = await collect();
    last = { status, at: clock.now() };
    return status;
  };
  return async () => {
    const recent = last !== null && clock.now() - last.at < MAX_AGE_MS ? last.status : null;
    const waitMs = recent === null ? LONG_WAIT_MS : SHORT_WAIT_MS;
    try {
      return await within(clock, waitMs, 'collecting the cluster status', refresh());
    } catch (error) {
      if (!(error instanceof TimeoutError)) onError?.(error);
      return recent;
    }
  };
}
