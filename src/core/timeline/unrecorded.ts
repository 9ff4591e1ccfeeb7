/** How the leader race treats timelines that etcd has no record of (contract 5.9; rule S6). */
import { type Candidacy, type CandidateSituation, mayLead, no } from '../election/candidacy.ts';
import { clusterTimeline } from '../model/history.ts';
import type { Memory } from '../model/memory.ts';
import { activeSync, isBefore } from '../sync/eligibility.ts';
import { isRecorded, recordedTimeline } from './reservations.ts';

/** For a member on the timeline of the last leader to take the key: it may not have seen that one lead, ms. */
const LED_ON_MS = 5000;

/** A timeline that nobody recorded comes from a promotion outside the race (field D44, D51). */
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
  // A store that was restored from a backup has forgotten it; this node has not (simulator, n5-0-883).
  if (position.timeline > recorded && promotedHere.includes(position.timeline)) return null;
  if (position.timeline > recorded && position.timeline !== lastLeader?.timeline) {
    const follower = cluster.members.find(
      (member) => member.name !== name && member.timeline === recorded && mayLead(member),
    );
    if (follower === undefined) return null;
    return no(
      `the local timeline ${position.timeline} was never recorded (the cluster is on ${recorded}), and ${follower.name} is on the recorded one`,
    );
  }
  // By /history alone: a claim whose winner died before promoting binds nobody.
  const promoted = clusterTimeline(cluster.history);
  if (settings.checkTimeline && promoted !== null && position.timeline < promoted) {
    return no(
      `the local timeline ${position.timeline} is older than the cluster's timeline ${promoted}`,
    );
  }
  return null;
}

/**
 * Whether a position of another member on this timeline is held against this node's. A Patroni records its timeline some
 * time after its promotion (simulator, test-197661), and one for which it has skipped a number never (test-190701).
 */
export function counts(timeline: number, s: CandidateSituation): boolean {
  if (isRecorded(timeline, s.cluster, s.peers)) return true;
  // Whom /sync lets lead has all that was acknowledged, and another one that is ahead may not lead.
  if (activeSync(s) !== null) return false;
  if (timeline === s.position.timeline) return true;
  return timeline === s.lastLeader?.timeline && s.leaderlessMs <= LED_ON_MS;
}

/**
 * A member on this timeline shows that others have led since the leader of `/sync` (simulator, sm1-782). Not where that one
 * was seen on it, as a Patroni: its claim is of the time when it ran Tenure.
 */
export function isAfterSync(timeline: number, s: CandidateSituation): boolean {
  const sync = activeSync(s);
  if (sync === null || !isBefore(timeline, sync, s.cluster)) return false;
  return s.lastLeader?.name !== sync.leader || s.lastLeader?.timeline !== timeline;
}

/** A Patroni held the key, and was never seen as a primary: it may have taken the next number (simulator, test-968952). */
export function mayHaveTakenNext(last: Memory['lastLeader']): boolean {
  return last !== null && !last.tenure && last.modRevision > 0 && last.timeline === undefined;
}
