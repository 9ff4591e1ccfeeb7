/** Timelines in the race that the store does not know of (contract 5.9; rule S6). */
import { type Candidacy, type CandidateSituation, mayLead, no } from './candidacy.ts';
import { isRecorded, recordedTimeline } from './claims.ts';
import { clusterTimeline } from './history.ts';
import { activeSync } from './vouching.ts';

/** For a member on the timeline of the last leader to take the key: it may not have seen that one lead, ms. */
const LED_ON_MS = 5000;

/** A timeline that nobody recorded comes from a promotion outside the race (field D44, D51). */
export function unrecordedTimeline({
  position,
  cluster,
  settings,
  name,
  promotedHere,
  ledOn,
}: CandidateSituation): Candidacy | null {
  // Had a commit been acknowledged on a later timeline, /sync would not name this member (field D40).
  if (activeSync({ settings, cluster }) !== null) return null;
  const recorded = recordedTimeline(cluster);
  if (recorded === null) {
    return settings.checkTimeline && position.timeline === 0 ? no('own timeline is unknown') : null;
  }
  // A store that was restored from a backup has forgotten it; this node has not (simulator, n5-0-883).
  if (position.timeline > recorded && promotedHere.includes(position.timeline)) return null;
  if (position.timeline > recorded && position.timeline !== ledOn) {
    const follower = cluster.members.find(
      (member) => member.name !== name && member.timeline === recorded && mayLead(member),
    );
    if (follower === undefined) return null;
    return no(
      `own timeline ${position.timeline} was never recorded (the cluster is on ${recorded}), and ${follower.name} is on the recorded one`,
    );
  }
  // By /history alone: a claim whose winner died before promoting binds nobody.
  const promoted = clusterTimeline(cluster.history);
  if (settings.checkTimeline && promoted !== null && position.timeline < promoted) {
    return no(`own timeline ${position.timeline} is older than the cluster's timeline ${promoted}`);
  }
  return null;
}

/**
 * Whether a position of another member on this timeline is held against this node's. A Patroni records its timeline some
 * time after its promotion (simulator, test-197661), and one for which it has skipped a number never (test-190701).
 */
export function counts(timeline: number, s: CandidateSituation): boolean {
  if (timeline === s.position.timeline || isRecorded(timeline, s.cluster, s.peers)) return true;
  return timeline === s.ledOn && s.leaderlessMs <= LED_ON_MS;
}
