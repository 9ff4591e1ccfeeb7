/** How the leader race treats timelines that etcd has no record of (rule S6). */
import { type Candidacy, type CandidateSituation, no } from '../election/candidacy.ts';
import { clusterTimeline } from '../model/history.ts';
import type { Memory } from '../model/memory.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { activeSync, syncPredates } from '../sync/eligibility.ts';
import { isRecorded, recordedTimeline } from './reservations.ts';

/** How long a member on the last leader's timeline gets to acquire the key. It may not have seen that leader. */
const LED_ON_MS = 5000;

/** An unrecorded timeline comes from a promotion outside the leader race (field D44, D51). */
export function unrecordedTimeline({
  position,
  cluster,
  settings,
  name,
  promotedHere,
  lastLeader,
}: CandidateSituation): Candidacy | null {
  // Had a commit been acknowledged on a later timeline, /sync would not name this member (field D40).
  if (activeSync({ settings, cluster }) !== null) return null;
  const recorded = recordedTimeline(cluster);
  if (recorded === null) {
    return settings.checkTimeline && position.timeline === 0
      ? no('the local timeline is unknown')
      : null;
  }
  // This member was elected for the timeline, and a restored etcd has lost the reservation.
  if (position.timeline > recorded && promotedHere.includes(position.timeline)) return null;
  if (position.timeline > recorded && position.timeline !== lastLeader?.timeline) {
    const follower = cluster.members.find(
      (member) =>
        member.name !== name && member.timeline === recorded && !staysOutOfRace(member.tags),
    );
    if (follower === undefined) return null;
    return no(
      `the local timeline ${position.timeline} was never recorded (the cluster is on ${recorded}), and ${follower.name} is on the recorded one`,
    );
  }
  // Only `/history` counts here, because the winner of a reservation may have died before its promotion.
  const promoted = clusterTimeline(cluster.history);
  if (settings.checkTimeline && promoted !== null && position.timeline < promoted) {
    return no(
      `the local timeline ${position.timeline} is older than the cluster's timeline ${promoted}`,
    );
  }
  return null;
}

/**
 * Whether a peer's position on this timeline is compared with the local one. Patroni records its timeline some time
 * after the promotion, and never if it skipped a number.
 */
export function isComparableTimeline(timeline: number, situation: CandidateSituation): boolean {
  if (isRecorded(timeline, situation.cluster, situation.peers)) return true;
  // A member that `/sync` allows to lead has all acknowledged commits, and another one that is ahead may not lead.
  if (activeSync(situation) !== null) return false;
  if (timeline === situation.position.timeline) return true;
  return timeline === situation.lastLeader?.timeline && situation.leaderlessMs <= LED_ON_MS;
}

/**
 * Whether this timeline shows that another member has led since the leader named in `/sync`. It does not if that leader
 * was itself seen on the timeline under Patroni: its reservation dates from when it ran Tenure.
 */
export function isAfterSync(timeline: number, situation: CandidateSituation): boolean {
  const sync = activeSync(situation);
  if (sync === null || !syncPredates(timeline, sync, situation.cluster)) return false;
  return situation.lastLeader?.name !== sync.leader || situation.lastLeader?.timeline !== timeline;
}

/** A Patroni member held the leader key and was never seen as a primary, so it may have used the next timeline. */
export function mayHaveTakenNext(last: Memory['lastLeader']): boolean {
  return last !== null && !last.tenure && last.modRevision > 0 && last.timeline === undefined;
}
