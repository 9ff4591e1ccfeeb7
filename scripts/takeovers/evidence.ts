/** Distinguishes a takeover from an ordinary failover. Pure. */
import type { Holding } from '../chaos/history.ts';

/**
 * The change by which another member overwrote the leader key of `leader` after `since`, if any.
 * etcd deletes the key when its lease ends, so an overwritten key still had a valid lease.
 */
export function findTakeover(
  holdings: readonly Holding[],
  leader: string,
  since: number,
): Holding | undefined {
  const change = holdings.find(({ at, holder }) => at >= since && holder !== leader);
  return change?.holder === null ? undefined : change;
}
