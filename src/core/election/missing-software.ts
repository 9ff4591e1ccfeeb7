/** How much of the software that the data need each failover candidate lacks. */
import type { ClusterView } from '../model/cluster.ts';
import { memberNamed } from '../situation.ts';
import { mayLead } from './candidacy.ts';

/**
 * All members read the numbers from the member keys, and so arrive at the same order. While a candidate ranks without
 * them, every member counts 0, because that candidate could wait for a member that waits for it.
 */
export function missingOn(name: string, cluster: ClusterView): number {
  const { members, leader } = cluster;
  const missing = memberNamed(cluster, name)?.tenure?.missing?.length ?? 0;
  const allReport = (): boolean =>
    members.every(
      (one) => one.name === leader?.name || !mayLead(one) || one.tenure?.missing !== undefined,
    );
  return missing > 0 && allReport() ? missing : 0;
}
