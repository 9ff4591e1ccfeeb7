/** Selects and classifies members, for the monitoring routes and the metrics. */
import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';

/** The holder of the leader key. Its PostgreSQL may be down or not yet promoted. */
export function leaderStatusOf({ leader, members }: ClusterStatus): MemberStatus | null {
  return members.find(({ name }) => name === leader?.name) ?? null;
}

export function standbysOf({ leader, members }: ClusterStatus): MemberStatus[] {
  return members.filter(({ name }) => name !== leader?.name);
}

export function isPrimaryHealthy(status: ClusterStatus): boolean {
  const leader = leaderStatusOf(status);
  return (
    leader?.health.healthy === true &&
    (leader.role === 'standby_leader' || leader.server?.inRecovery !== true)
  );
}

/** Whether the member passed its latest check. Its values are old otherwise. */
export function isAnswering({ health }: MemberStatus): boolean {
  return health.lastHealthCheck !== null && health.failureCount === 0;
}
