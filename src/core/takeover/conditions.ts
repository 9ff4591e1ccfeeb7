/** The conditions of a takeover, shared by the decision, `tenurectl why` and `tenurectl doctor`. */

import { mayLead } from '../election/candidacy.ts';
import { candidatesOutsideSync } from '../election/successors.ts';
import type { ClusterView } from '../model/cluster.ts';
import { isDrained } from '../model/drain.ts';
import type { Settings } from '../model/settings.ts';
import { isOwnSync, isSynchronous } from '../sync/eligibility.ts';

/**
 * Why a failover would have to wait for the leader's lease; null: a takeover is possible.
 * @param failsafeActive the leader relies on failsafe mode, as far as this member knows
 */
export function takeoverObstacle(
  cluster: ClusterView,
  settings: Settings,
  failsafeActive: boolean,
): string | null {
  const { takeover } = settings;
  if (takeover === undefined) return 'tenure.takeover_after is not set';
  if (settings.standbyCluster) return 'this is a standby cluster';
  if (settings.synchronousMode === 'off') return 'synchronous_mode is off';
  if (settings.paused) return 'the cluster is paused';
  if (failsafeActive) return 'the leader is running in failsafe mode';
  if (cluster.leader === null) return 'there is no leader';
  if (cluster.full) return 'etcd is out of space';
  if (cluster.config.kind !== 'valid') return '/config is missing or invalid';
  if (cluster.failover?.scheduledAt === null)
    return 'a switchover or manual failover is in progress';
  if ((cluster.takeovers?.length ?? 0) >= takeover.limit)
    return `tenure.takeover_limit is reached (${takeover.limit} in ${takeover.windowMs / 1000} s)`;
  const { name } = cluster.leader;
  return memberObstacle(cluster, name) ?? voterObstacle(cluster, name);
}

function memberObstacle({ members }: ClusterView, leader: string): string | null {
  // No daemon is behind a member key without a lease.
  const running = members.filter(({ leaseId }) => leaseId !== null);
  for (const { name, tenure } of running) {
    if (tenure === null) return `${name} runs Patroni`;
    if (tenure.refusal !== undefined) return `${name} ${tenure.refusal}`;
    if (!tenure.takeover) return `${name} has not read tenure.takeover_after yet`;
  }
  const record = running.find(({ name }) => name === leader);
  if (record === undefined) return `the leader ${leader} has no member key`;
  // A paused primary is not fenced when its lease ends.
  return record.pause ? `the leader ${leader} is still paused` : null;
}

function voterObstacle(cluster: ClusterView, leader: string): string | null {
  const { sync, members } = cluster;
  if (sync === null || sync.unreadable || !isOwnSync(sync, leader) || sync.standbys.length === 0)
    return `the leader ${leader} has no synchronous standby`;
  const voters = members.filter(
    ({ name, state }) => state === 'running' && isSynchronous(name, cluster),
  );
  if (voters.length <= sync.quorum)
    return `too few synchronous standbys are running: ${voters.length} of the ${sync.quorum + 1} needed (/sync lists ${sync.standbys.join(', ')})`;
  const hasCandidate = voters.some(mayLead) || candidatesOutsideSync(cluster, leader).length > 0;
  if (hasCandidate) return null;
  const hindered = members.some(({ tenure }) => tenure?.promotionObstacle);
  if (hindered) return 'no running standby can be promoted';
  const drained = members.find(({ name }) => name !== leader && isDrained(cluster, name));
  return drained
    ? `${drained.name} is drained, and no other running standby can be promoted`
    : 'every running standby has the nofailover tag';
}
