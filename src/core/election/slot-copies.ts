/** How many of the primary's logical slots each failover candidate would keep. */
import type { ClusterView } from '../model/cluster.ts';
import { memberNamed } from '../situation.ts';
import { mayLead } from './candidacy.ts';

/**
 * A member reads its own number from its member key too, so that all members arrive at the same order. Patroni ranks
 * without slots, and could wait for a member that waits for it. While a candidate publishes no slots,
 * every member therefore counts 0.
 */
export function slotCopiesOf(name: string, cluster: ClusterView): number {
  const { members, leader, status } = cluster;
  const usable = memberNamed(cluster, name)?.tenure?.usableSlots ?? [];
  const allReport = members.every(
    (one) => one.name === leader?.name || !mayLead(one) || one.tenure?.usableSlots !== undefined,
  );
  if (!allReport) return 0;
  return usable.filter((slot) => Object.hasOwn(status.slots, slot)).length;
}
