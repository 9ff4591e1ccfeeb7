/** When the dry run of a switchover no longer describes the cluster. */
import type { ClusterStatus } from '../../protocol/cluster-status.ts';

/** A text that changes with the facts on which a dry run rests, and not with measurements such as the lag. */
export function basisOfDryRun({ leader, paused, etcd, members }: ClusterStatus): string {
  return JSON.stringify([
    leader?.name,
    paused,
    etcd.reachable,
    members.map(({ name, state, timeline, promotion, replication }) => [
      name,
      state,
      timeline,
      promotion?.eligible,
      replication?.syncState,
    ]),
  ]);
}
