/** Lists the failover candidates of a leader that is about to step down. */

import { sortsDifferently } from '../model/collations.ts';
import { isDamaged } from '../model/damage.ts';
import type { ClusterView } from '../model/model.ts';
import { isPeer } from '../model/release.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import type { Settings } from '../model/settings.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { memberNamed } from '../situation.ts';
import { activeSync, isSynchronous } from '../sync/eligibility.ts';
import { mayLead } from './candidacy.ts';
import { isSuspect, wasRecentlyDeposed } from './last-choice.ts';
import { missingOn } from './missing-software.ts';
import { slotCopiesOf } from './slot-copies.ts';

type SyncSettings = Pick<Settings, 'synchronousMode'>;

/** The running members that may be promoted and, in synchronous mode, are in `/sync`. The best one comes first. */
export function rankedFailoverCandidates(
  cluster: ClusterView,
  leader: string,
  settings: SyncSettings,
): readonly string[] {
  const bySync = activeSync({ settings, cluster }) !== null;
  return cluster.members
    .filter((member) => member.name !== leader && mayLead(member) && member.state === 'running')
    .filter((member) => !bySync || isSynchronous(member.name, cluster))
    .sort(
      (a, b) =>
        Number(isDamaged(a)) - Number(isDamaged(b)) ||
        Number(sortsDifferently(a)) - Number(sortsDifferently(b)) ||
        Number(isHeldBack(a.tenure?.replay)) - Number(isHeldBack(b.tenure?.replay)) ||
        missingOn(a.name, cluster) - missingOn(b.name, cluster) ||
        Number(isSuspect(a.name, cluster)) - Number(isSuspect(b.name, cluster)) ||
        b.tags.failoverPriority - a.tags.failoverPriority ||
        Number(a.tenure?.replay === 'blocked') - Number(b.tenure?.replay === 'blocked') ||
        slotCopiesOf(b.name, cluster) - slotCopiesOf(a.name, cluster) ||
        Number(wasRecentlyDeposed(a.name, cluster)) - Number(wasRecentlyDeposed(b.name, cluster)) ||
        (b.position ?? 0) - (a.position ?? 0),
    )
    .map((member) => member.name);
}

/** Orders the candidates that have the shutdown checkpoint: by their software, failover_priority and logical slots. Higher is better. */
export function switchoverPreference(name: string, cluster: ClusterView): number {
  const priorityOf = (one: string): number => memberNamed(cluster, one)?.tags.failoverPriority ?? 0;
  const leadOver = (other: string): number =>
    missingOn(other, cluster) - missingOn(name, cluster) ||
    priorityOf(name) - priorityOf(other) ||
    slotCopiesOf(name, cluster) - slotCopiesOf(other, cluster);
  return cluster.members.filter((other) => leadOver(other.name) > 0).length;
}

/** Whether `one` would keep more usable than `other`: data that need some software, or logical slots. */
function keepsMore(one: string, other: string, cluster: ClusterView): boolean {
  const lead =
    missingOn(other, cluster) - missingOn(one, cluster) ||
    slotCopiesOf(one, cluster) - slotCopiesOf(other, cluster);
  return lead > 0;
}

/** Whether the leader race may find a better candidate than this synchronous standby. */
export function mayBeOutranked(name: string, cluster: ClusterView, leader: string): boolean {
  return (
    memberNamed(cluster, name)?.tenure?.replay !== undefined ||
    candidatesOutsideSync(cluster, leader).some((other) => keepsMore(other, name, cluster))
  );
}

/** Whether another member could take over from a leader whose PostgreSQL is down. */
export function failoverPossible(
  cluster: ClusterView,
  leader: string,
  settings: SyncSettings,
): boolean {
  if (cluster.full) return false;
  const candidates = rankedFailoverCandidates(cluster, leader, settings);
  const sync = activeSync({ settings, cluster });
  if (sync === null) return candidates.length > 0;
  // The winner needs quorum + 1 standbys of /sync, because the old leader may not be available.
  const voters = cluster.members.filter(
    ({ name, state }) => name !== leader && state === 'running' && isSynchronous(name, cluster),
  );
  return (
    voters.length > sync.quorum &&
    candidates.length + candidatesOutsideSync(cluster, leader).length > 0
  );
}

/** Standbys outside `/sync` that could lead with the votes and the WAL of those in it. */
export function candidatesOutsideSync(cluster: ClusterView, leader: string): readonly string[] {
  const listed = cluster.members.filter(({ name }) => isSynchronous(name, cluster));
  return cluster.members
    .filter((member) => member.name !== leader && !listed.includes(member) && mayLead(member))
    .filter((member) => member.state === 'running' && isPeer(member))
    .filter(({ timeline }) => timeline !== null && listed.some((one) => one.timeline === timeline))
    .map(({ name }) => name);
}

/**
 * The members that may lead once they run, as during a rolling restart. If the key were free, one of them would be
 * promoted without the WAL written meanwhile (rule F4). In synchronous mode `/sync` prevents that.
 */
export function awaitedCandidates(
  cluster: ClusterView,
  leader: string,
  settings: SyncSettings,
): readonly string[] {
  if (activeSync({ settings, cluster }) !== null) return [];
  return cluster.members
    .filter(({ name, leaseId }) => name !== leader && leaseId !== null)
    .filter(({ tags }) => !staysOutOfRace(tags))
    .map(({ name }) => name);
}

/** Whether another member would take a free leader key, at once or as soon as it runs. */
export function othersMayLead(
  cluster: ClusterView,
  leader: string,
  settings: SyncSettings,
): boolean {
  return (
    failoverPossible(cluster, leader, settings) ||
    awaitedCandidates(cluster, leader, settings).length > 0
  );
}

/** A leader that shuts down keeps its key unless one of these has its shutdown checkpoint. Empty: no other could lead. */
export function successors(
  cluster: ClusterView,
  leader: string,
  settings: SyncSettings,
): readonly string[] {
  const able = rankedFailoverCandidates(cluster, leader, settings);
  const sound = able.filter((name) => !isDamaged(memberNamed(cluster, name)));
  if (able.length > 0) return sound.length > 0 ? sound : able;
  if (activeSync({ settings, cluster }) === null)
    return awaitedCandidates(cluster, leader, settings);
  // A member that is not in /sync yet may still be promoted, but only if it has the shutdown checkpoint.
  return rankedFailoverCandidates(cluster, leader, { synchronousMode: 'off' });
}
