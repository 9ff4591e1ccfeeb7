/**
 * Keeps the role from returning to a member that has just lost it, or from going to a sick one. All members read this from
 * etcd, and so arrive at the same order.
 */
import type { ClusterView } from '../model/cluster.ts';
import { memberNamed } from '../situation.ts';

/** The member has a degradation, or has lost the role while it ran. That fault may last, so it outweighs `failover_priority`. */
export function isSuspect(name: string, cluster: ClusterView): boolean {
  const { gaveWay, degradation } = memberNamed(cluster, name)?.tenure ?? {};
  return gaveWay !== undefined || degradation !== undefined;
}

/** The member has lost the role in a recent takeover. Unless it is a suspect too, it has restarted since. */
export function wasRecentlyDeposed(name: string, { takeovers = [] }: ClusterView): boolean {
  return takeovers.some(({ from }) => from === name);
}
