/** Which timelines the store knows of, and which number is free for the next promotion (rule S6). */
import type { ClusterView } from '../model/cluster.ts';
import { clusterTimeline, type Position } from '../model/history.ts';
import type { PeerFacts } from '../model/model.ts';

/** Newest timeline that the store knows to be legitimate; null when nothing is recorded. */
export function recordedTimeline(cluster: ClusterView): number | null {
  const byHistory = clusterTimeline(cluster.history);
  const byClaim = cluster.timelines?.claims.at(-1)?.[0] ?? null;
  if (byClaim === null) return byHistory;
  return byHistory === null ? byClaim : Math.max(byHistory, byClaim);
}

/** By this store, or by the one before it that a member has seen. */
export function isRecorded(
  timeline: number,
  cluster: ClusterView,
  peers: readonly PeerFacts[] = [],
): boolean {
  const recorded = recordedTimeline(cluster);
  return recorded === null || timeline <= Math.max(recorded, claimedElsewhere(peers));
}

/** Newest claim that another member knows of: a store that was restored from a backup may have forgotten it. 0: none. */
export function claimedElsewhere(peers: readonly PeerFacts[]): number {
  return Math.max(0, ...peers.map(({ told }) => told?.claimed ?? 0));
}

/** So many promotions may have gone unrecorded. */
const PUBLISHED_AHEAD = 100;

/** So many promotions may have been forgotten with the keys of a store that was emptied. */
const FORGOTTEN = 10;

/**
 * Timeline to reserve: above every claim, every record and every published timeline (S6). Where all of these are gone
 * a member that is down may be on any of the next ones, and would follow its namesake without a word.
 */
export function nextTimeline(
  cluster: ClusterView,
  own: number,
  peers: readonly PeerFacts[] = [],
): number {
  const claimed = (cluster.timelines?.claims ?? []).map(([timeline]) => timeline);
  const known = Math.max(own, claimedElsewhere(peers));
  const least = cluster.timelines === null && isEmptied(cluster) ? known + FORGOTTEN : known;
  const recorded = Math.max(least, clusterTimeline(cluster.history) ?? 0, ...claimed);
  const published = [
    ...cluster.members.map((member) => (member.leaseId === null ? 0 : (member.timeline ?? 0))),
    // A backup has forgotten it, and a daemon that has just begun knows of no claim (simulator, syA-232).
    ...peers.map(({ answer }) => (answer.known ? (answer.value.timeline ?? 0) : 0)),
    // A record is not a reservation: one absurd number must not use up all timelines.
  ].filter((timeline) => timeline <= recorded + PUBLISHED_AHEAD);
  return Math.max(recorded, ...published) + 1;
}

/** Also once a member has written `/initialize` down again, to take part in the race (simulator, foc-failsafetrue-1053). */
export function isEmptied({ initialize, history, status }: ClusterView): boolean {
  return initialize.kind !== 'initialized' || (history === null && status.optime === null);
}

/**
 * Whose daemon says that it was elected for a later timeline, or has seen one taken that this store does not know of,
 * while its PostgreSQL is not up: it may have what was written there. Null: nobody.
 */
export function startingHeir(
  { timeline }: Position,
  { timelines }: Pick<ClusterView, 'timelines'>,
  peers: readonly PeerFacts[],
): string | null {
  const [newest, winner] = timelines?.claims.at(-1) ?? [0, ''];
  const heir = peers.find(({ name, answer, told }) => {
    const claimed = told?.claimed ?? 0;
    return !answer.known && claimed > timeline && (claimed > newest || name === winner);
  });
  return heir?.name ?? null;
}
