/** Tells checks that have yet to run from checks that cannot run. Both give the level `unknown`. Pure. */
import type { ClusterHealth } from '../protocol/health.ts';
import type { Facts } from './facts.ts';

/** Why a member has no diagnostics, if nothing has failed. */
export const NOT_COLLECTED_YET = 'the costly checks wait until the cluster has settled';

/** Whether the level is `unknown` only because the daemon waits for diagnostics, or for a finding's confirmation. */
export function awaitsChecks({ members }: Facts, { level, unchecked }: ClusterHealth): boolean {
  if (level !== 'unknown') return false;
  const reasons = members.flatMap(({ diagnostics }) => (diagnostics.known ? [] : diagnostics.why));
  if (reasons.length > 0) return reasons.every((why) => why === NOT_COLLECTED_YET);
  // All diagnostics are there. If every check has run too, the only other cause is a finding that does not count yet.
  return unchecked.every(({ permanent }) => permanent);
}
