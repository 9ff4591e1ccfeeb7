/** Which members stand in the way of adding `standby_cluster` to `/config`. */
import type { Member } from '../model/model.ts';
import { asksForStandbyCluster } from '../model/settings.ts';

type Config = Readonly<Record<string, unknown>>;

/** Members whose Tenure version has no standby clusters. As the leader, such a member would accept writes. */
export function olderMembers(members: readonly Member[]): readonly string[] {
  return members
    .filter(
      ({ leaseId, tenure }) => leaseId !== null && tenure !== null && !('standbyCluster' in tenure),
    )
    .map(({ name }) => name);
}

/** Why this change of `/config` is refused; empty: it is not. */
export function demotionFaults(
  before: Config,
  after: Config,
  members: readonly Member[],
): readonly string[] {
  const demotes =
    asksForStandbyCluster(after.standby_cluster) && !asksForStandbyCluster(before.standby_cluster);
  const older = demotes ? olderMembers(members) : [];
  if (older.length === 0) return [];
  return [
    `standby_cluster: the Tenure version on ${older.join(', ')} does not support standby clusters; upgrade it first`,
  ];
}
