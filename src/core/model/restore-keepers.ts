/** Who keeps the abandoned data in a rollback without a working leader. The plan and the switch must agree on that. */
import type { ClusterView } from './model.ts';

/** The last leader may never return, so its standbys keep their data too. */
export function keepersWithoutLeader({ leader, elected, members, restore }: ClusterView): string[] {
  const holders = members.filter(
    ({ timeline }) => (timeline ?? 0) >= (restore?.last?.timeline ?? 0),
  );
  return [...new Set([leader ?? elected, ...holders].flatMap((one) => one?.name ?? []))];
}
