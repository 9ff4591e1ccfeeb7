/** Lists the failover candidates of a leader that is about to step down. */

import type { ClusterView } from '../model/model.ts';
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
        b.tags.failoverPriority - a.tags.failoverPriority || (b.position ?? 0) - (a.position ?? 0),
    )
    .map((member) => member.name);
}

/** Is there anybody else who could take over from a leader whose PostgreSQL is down? */
export function failoverPossible(cluster: ClusterView, leader: string, settings: Heirs): boolean {
  if (cluster.full) return false;
  const others = handoverCandidates(cluster, leader, settings).length;
  // One of them needs the votes of so many more, and the leader that goes may not be there.
  return others > (activeSync({ settings, cluster })?.quorum ?? 0);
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
