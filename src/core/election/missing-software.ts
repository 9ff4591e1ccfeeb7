/** How much each failover candidate lacks to serve the data: software, the right collations, or sound pages. */
import type { ClusterView } from '../model/cluster.ts';
import { sortsDifferently } from '../model/collations.ts';
import { isDamaged } from '../model/damage.ts';
import { memberNamed } from '../situation.ts';
import { mayLead } from './candidacy.ts';

/** Other collation versions corrupt indexes without an error, so they outweigh all other software that a member can lack. */
export const OTHER_SORT_ORDER = 1000;
/** A damaged primary can overwrite good rows on every standby, so it is the very last choice. */
export const DAMAGED = 10_000;

/**
 * All members read the numbers from the member keys, and so arrive at the same order. While a candidate ranks without
 * them, every member counts 0, because that candidate could wait for a member that waits for it.
 */
export function missingOn(name: string, cluster: ClusterView): number {
  const { members, leader } = cluster;
  const member = memberNamed(cluster, name);
  const missing =
    (member?.tenure?.missing?.length ?? 0) +
    (sortsDifferently(member) ? OTHER_SORT_ORDER : 0) +
    (isDamaged(member) ? DAMAGED : 0);
  const allReport = (): boolean =>
    members.every(
      (one) => one.name === leader?.name || !mayLead(one) || one.tenure?.missing !== undefined,
    );
  return missing > 0 && allReport() ? missing : 0;
}
