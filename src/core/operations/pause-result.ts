/** When a pause or a resume counts as done. */
import type { ClusterView } from '../model/model.ts';

/** The members whose keys do not show it yet. Each member publishes it within loop_wait. */
export function membersNotFollowingPause({ members }: ClusterView, paused: boolean): string[] {
  return members
    .filter(({ apiUrl, pause }) => apiUrl !== null && pause !== paused)
    .map(({ name }) => name);
}
