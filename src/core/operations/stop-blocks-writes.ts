/** Whether writes stay down until a member that is stopping runs again. */
import type { ClusterView, Observation } from '../model/model.ts';

type Own = Pick<Observation, 'name' | 'settings'>;

/** Commits on another primary may have to wait for this member as their synchronous standby. */
export function commitsNeed({ name, settings }: Own, { members }: ClusterView): boolean {
  if (settings.synchronousMode === 'off') return settings.userSynchronousStandbyNames !== '';
  const others = members.filter(
    (member) => member.name !== name && member.state === 'running' && !member.tags.nosync,
  );
  // One of them is the primary.
  return settings.synchronousModeStrict && others.length <= settings.synchronousNodeCount;
}

/** No other member leads, or commits need this one. */
export function writesNeed(own: Own, cluster: ClusterView): boolean {
  const { leader } = cluster;
  return leader === null || leader.name === own.name || commitsNeed(own, cluster);
}
