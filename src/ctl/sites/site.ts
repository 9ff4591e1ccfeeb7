/** The observed state of one of the two clusters in a site switchover. Pure. */

import type { ClusterView } from '../../core/model/model.ts';
import { asksForStandbyCluster } from '../../core/model/settings.ts';
import { staysOutOfRace } from '../../core/model/tags.ts';
import type { LiveMember } from '../../procedures/members.ts';

export interface Site {
  /** Messages use this, because both clusters may have the same scope. */
  readonly label: 'the source' | 'the target';
  readonly scope: string;
  readonly view: ClusterView;
  readonly members: readonly LiveMember[];
}

export interface Sites {
  readonly source: Site;
  readonly target: Site;
}

export function configOf({ config }: ClusterView): Readonly<Record<string, unknown>> {
  return config.kind === 'valid' ? config.values : {};
}

/** Whether the site is a standby by its configuration, which the members may not have applied yet. */
export function isStandby(view: ClusterView): boolean {
  return asksForStandbyCluster(configOf(view).standby_cluster);
}

/** The holder of the leader key, if it reports that it is running in this role. */
export function runningLeader(
  { view, members }: Site,
  role: 'primary' | 'standby_leader',
): LiveMember | undefined {
  return members.find(
    ({ name, live }) =>
      name === view.leader?.name && live.role === role && live.state === 'running',
  );
}

/** The leader, and the members that could replace it at any moment. */
export function possibleLeaders({ view, members }: Site): readonly LiveMember[] {
  return members.filter(({ name, tags }) => name === view.leader?.name || !staysOutOfRace(tags));
}

export function isReplicating({ live }: LiveMember): boolean {
  return live.replication_state === 'streaming' || live.replication_state === 'in archive recovery';
}

/** For messages about a site whose leader is not in the expected state. */
export function leaderStatus({ view, members }: Site): string {
  const leader = members.find(({ name }) => name === view.leader?.name);
  if (leader === undefined) return 'it has no leader';
  const { name, error, live } = leader;
  if (error !== null) return `${name} does not answer: ${error}`;
  if (live.role === 'replica' && live.state === 'running')
    return `${name} holds the leader key and has not finished changing its role`;
  return `${name} has role ${live.role} and state ${live.state}`;
}
