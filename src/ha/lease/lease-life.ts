/** What is known of the life of a lease. */
import type { Clock } from '../../base/clock.ts';
import { leaseDeadline } from '../../core/model/timing.ts';
import type { Store } from '../../store/store.ts';

export interface Grant {
  readonly leaseId: string;
  readonly ttlSeconds: number;
}

export interface Life {
  /** When it was last proven to begin anew: monotonic ms, of the sending. */
  readonly since: number;
  readonly ttlSeconds: number;
}

/** A lease for a new ttl, on its way into use. */
export interface Next extends Grant, Life {
  readonly ttlMs: number;
}

/** With the leader key on it PostgreSQL may take writes until then, monotonic ms (S1). */
export function endOf({ since, ttlSeconds }: Life): number {
  return leaseDeadline(since, ttlSeconds * 1000);
}

/**
 * Begins the life of a lease anew, with proof. Null: it is gone.
 * @throws StoreUnavailable, StoreRefused
 */
export async function refresh(
  { clock, store }: { readonly clock: Clock; readonly store: Store },
  leaseId: string,
  timeoutMs: number,
): Promise<Life | null> {
  const since = clock.now();
  const { ttlSeconds } = await store.refresh(leaseId, { timeoutMs });
  return ttlSeconds === 0 ? null : { since, ttlSeconds };
}
