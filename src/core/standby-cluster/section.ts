/** The changes of a cluster's role that an edit of `/config` must not make. */

import type { Member } from '../model/model.ts';
import { releaseRefusals } from '../model/release.ts';
import { asksForStandbyCluster, isDrill } from '../model/settings.ts';

type Config = Readonly<Record<string, unknown>>;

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
  // As the leader, a member of a refused release might go on accepting writes.
  return demotes ? releaseRefusals(members).map((why) => `standby_cluster: ${why}`) : [];
}
