/** Lists the failover candidates of a leader that is about to step down. */

import type { ClusterView } from '../model/model.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import type { Settings } from '../model/settings.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { activeSync, isSynchronous } from '../sync/eligibility.ts';
import { mayLead } from './candidacy.ts';

type Heirs = Pick<Settings, 'synchronousMode'>;

/** Members that a resigning leader may hope for: alive, allowed to lead, and named in an active `/sync`; best first. */
export function handoverCandidates(
  cluster: ClusterView,
  leader: string,
  settings: Heirs,
): readonly string[] {
  const bySync = activeSync({ settings, cluster }) !== null;
  return cluster.members
    .filter((member) => member.name !== leader && mayLead(member) && member.state === 'running')
    .filter((member) => !bySync || isSynchronous(member.name, cluster))
    .sort(
      (a, b) =>
        Number(isHeldBack(a.tenure?.replay)) - Number(isHeldBack(b.tenure?.replay)) ||
        b.tags.failoverPriority - a.tags.failoverPriority ||
        Number(a.tenure?.replay === 'blocked') - Number(b.tenure?.replay === 'blocked') ||
        (b.position ?? 0) - (a.position ?? 0),
    )
    .map((member) => member.name);
}

/** Is there anybody else who could take over from a leader whose PostgreSQL is down? */
export function failoverPossible(cluster: ClusterView, leader: string, settings: Heirs): boolean {
  if (cluster.full) return false;
  const candidates = handoverCandidates(cluster, leader, settings);
  const sync = activeSync({ settings, cluster });
  if (sync === null) return candidates.length > 0;
  // The winner needs quorum + 1 standbys of /sync, since the leader that goes may not be there.
  const voters = cluster.members.filter(
    ({ name, state }) => name !== leader && state === 'running' && isSynchronous(name, cluster),
  );
  return voters.length > sync.quorum && candidates.length + standIns(cluster, leader).length > 0;
}

/** Standbys outside `/sync` that could lead with the votes and the WAL of those in it. */
export function standIns(cluster: ClusterView, leader: string): readonly string[] {
  const listed = cluster.members.filter(({ name }) => isSynchronous(name, cluster));
  return cluster.members
    .filter((member) => member.name !== leader && !listed.includes(member) && mayLead(member))
    .filter(({ state, tenure }) => state === 'running' && tenure?.fastForward)
    .filter(({ timeline }) => timeline !== null && listed.some((one) => one.timeline === timeline))
    .map(({ name }) => name);
}

/**
 * Members that are there and do not run just now, as when all nodes are restarted one after the other. With the key
 * free such a one would lead as soon as it is up, without what was written meanwhile (F4). /sync lets none.
 */
export function awaited(cluster: ClusterView, leader: string, settings: Heirs): readonly string[] {
  if (activeSync({ settings, cluster }) !== null) return [];
  return cluster.members
    .filter(({ name, leaseId }) => name !== leader && leaseId !== null)
    .filter(({ tags }) => !staysOutOfRace(tags))
    .map(({ name }) => name);
}

/** With the key free somebody else would lead, at once or as soon as it is up. */
export function othersMayLead(cluster: ClusterView, leader: string, settings: Heirs): boolean {
  return (
    failoverPossible(cluster, leader, settings) || awaited(cluster, leader, settings).length > 0
  );
}

/** One of these has to hold the end of a leader that is told to stop, or it keeps its key. None: nobody else would lead. */
export function successors(
  cluster: ClusterView,
  leader: string,
  settings: Heirs,
): readonly string[] {
  const able = handoverCandidates(cluster, leader, settings);
  if (able.length > 0) return able;
  if (activeSync({ settings, cluster }) === null) return awaited(cluster, leader, settings);
  // Whom /sync does not name yet may lead all the same when it holds the end, and only then.
  return handoverCandidates(cluster, leader, { synchronousMode: 'off' });
}
