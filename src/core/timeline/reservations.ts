/** Which timelines etcd has a record of, and which number is free for the next promotion (rule S6). */
import type { ClusterView } from '../model/cluster.ts';
import { clusterTimeline, type Position } from '../model/history.ts';
import type { PeerFacts } from '../model/model.ts';

/** The newest timeline in `/history` or in a reservation; null if neither exists. */
export function recordedTimeline(cluster: ClusterView): number | null {
  const byHistory = clusterTimeline(cluster.history);
  const byClaim = cluster.timelines?.claims.at(-1)?.[0] ?? null;
  if (byClaim === null) return byHistory;
  return byHistory === null ? byClaim : Math.max(byHistory, byClaim);
}

/** Whether etcd records the timeline, or a peer saw it reserved before an etcd reset. */
export function isRecorded(
  timeline: number,
  cluster: ClusterView,
  peers: readonly PeerFacts[] = [],
): boolean {
  const recorded = recordedTimeline(cluster);
  return recorded === null || timeline <= Math.max(recorded, newestPeerReservation(peers));
}

/** The newest reservation that a peer has seen, which a restored etcd may lack; 0 if there is none. */
export function newestPeerReservation(peers: readonly PeerFacts[]): number {
  return Math.max(0, ...peers.map(({ told }) => told?.claimed ?? 0));
}

/** The most promotions that are assumed to have gone unrecorded. */
const PUBLISHED_AHEAD = 100;

/** The most promotions that are assumed to have been lost when etcd was emptied. */
const LOST_PROMOTIONS = 10;

/**
 * The timeline to reserve, above every reserved, recorded and published one (rule S6). After etcd was emptied, some
 * numbers are skipped: a member that is down may be on one of them, and would silently follow a different timeline of
 * the same number.
 */
export function nextTimeline(
  cluster: ClusterView,
  own: number,
  peers: readonly PeerFacts[] = [],
): number {
  const claimed = (cluster.timelines?.claims ?? []).map(([timeline]) => timeline);
  const known = Math.max(own, newestPeerReservation(peers));
  const least = cluster.timelines === null && isEmptied(cluster) ? known + LOST_PROMOTIONS : known;
  const recorded = Math.max(least, clusterTimeline(cluster.history) ?? 0, ...claimed);
  const published = [
    ...cluster.members.map((member) => (member.leaseId === null ? 0 : (member.timeline ?? 0))),
    // After a restore, a peer's timeline may be the only evidence: a restarted daemon has seen no reservation.
    ...peers.map(({ answer }) => (answer.known ? (answer.value.timeline ?? 0) : 0)),
    // A published timeline is not a reservation, and one absurd value must not use up all timeline numbers.
  ].filter((timeline) => timeline <= recorded + PUBLISHED_AHEAD);
  return Math.max(recorded, ...published) + 1;
}

/** Stays true after a standby has restored only `/initialize` in order to join the leader race. */
export function isEmptied({ initialize, history, status }: ClusterView): boolean {
  return initialize.kind !== 'initialized' || (history === null && status.optime === null);
}

/**
 * Finds a peer whose PostgreSQL is not up and that may have WAL of a later timeline: it was elected for one, or has
 * seen a reservation that etcd lacks. Returns null if there is none.
 */
export function startingPeerOnLaterTimeline(
  { timeline }: Position,
  { timelines }: Pick<ClusterView, 'timelines'>,
  peers: readonly PeerFacts[],
): string | null {
  const [newest, winner] = timelines?.claims.at(-1) ?? [0, ''];
  const candidate = peers.find(({ name, answer, told }) => {
    const claimed = told?.claimed ?? 0;
    return !answer.known && claimed > timeline && (claimed > newest || name === winner);
  });
  return candidate?.name ?? null;
}
