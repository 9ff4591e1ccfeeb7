/** The changes of a cluster's role that an edit of `/config` must not make. */
import type { Member } from '../model/model.ts';
import { asksForStandbyCluster, isDrill } from '../model/settings.ts';

type Config = Readonly<Record<string, unknown>>;

/** Members whose Tenure version has no standby clusters. As the leader, such a member would accept writes. */
export function olderMembers(members: readonly Member[]): readonly string[] {
  return members
    .filter(
      ({ leaseId, tenure }) => leaseId !== null && tenure !== null && !('standbyCluster' in tenure),
    )
    .map(({ name }) => name);
}

/** The reasons to refuse this change of `/config`; empty if it is allowed. */
export function demotionFaults(
  before: Config,
  after: Config,
  members: readonly Member[],
): readonly string[] {
  if (isDrill(before) !== isDrill(after))
    return ['tenure.drill: promote-cluster --drill begins a drill, and rejoin-site ends it'];
  const demotes =
    asksForStandbyCluster(after.standby_cluster) && !asksForStandbyCluster(before.standby_cluster);
  const older = demotes ? olderMembers(members) : [];
  if (older.length === 0) return [];
  return [
    `standby_cluster: the Tenure version on ${older.join(', ')} does not support standby clusters; upgrade it first`,
  ];
}
