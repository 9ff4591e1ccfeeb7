/** Which members `/sync` allows to become the leader, and which version of `/sync` counts (rule S5; field D40). */
import type {
  ClusterView,
  Handover,
  SeenSync,
  SyncKey,
  TimelineReservations,
} from '../model/cluster.ts';
import type { PeerReport } from '../model/dcs-records.ts';
import type { Position } from '../model/history.ts';
import type { PeerFacts } from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { includesName } from './quorum.ts';

interface View {
  readonly settings: Pick<Settings, 'synchronousMode'>;
  readonly cluster: Pick<ClusterView, 'sync'>;
}

/**
 * Returns `/sync` if it restricts the election: synchronous mode is on, and the key names a leader or is unreadable.
 */
export function activeSync({ settings, cluster }: View): SyncKey | null {
  const { sync } = cluster;
  if (settings.synchronousMode === 'off' || sync === null) return null;
  return sync.leader !== null || sync.unreadable === true ? sync : null;
}

/**
 * Whether a member is known to have every acknowledged commit: by itself, only with enough votes, or not at all.
 * Without an active `/sync`, every member qualifies by itself, as in asynchronous mode.
 */
export type SyncEligibility = 'alone' | 'by votes' | 'no';

export function syncEligibility(name: string, view: View): SyncEligibility {
  const sync = activeSync(view);
  if (sync === null) return 'alone';
  if (sync.unreadable === true || sync.leader === null) return 'no';
  if (includesName([sync.leader], name)) return 'alone';
  if (includesName(sync.standbys, name)) return sync.quorum === 0 ? 'alone' : 'by votes';
  return view.settings.synchronousMode === 'quorum' ? 'by votes' : 'no';
}

/**
 * A member that has reached the leader's shutdown LSN has every acknowledged commit, whatever `/sync` says (rule F4).
 */
export function hasShutdownLsn(handover: Handover | null, { lsn, timeline }: Position): boolean {
  const shutdownLsn = handover?.floorLsn ?? null;
  return shutdownLsn !== null && lsn >= shutdownLsn && timeline === handover?.timeline;
}

/** Whether `/sync` lists the member as a standby, which makes it a valid switchover candidate. */
export function isSynchronous(name: string, { sync }: Pick<ClusterView, 'sync'>): boolean {
  return sync !== null && sync.leader !== null && includesName(sync.standbys, name);
}

/** Whether etcd holds this leader's guarantee. One recovered from peer reports (`former`) has to be written again. */
export function isOwnSync({ leader, former }: SyncKey, name: string): boolean {
  return former === undefined && leader !== null && includesName([leader], name);
}

/** The members that vote: the leader and the standbys of `/sync`. */
export function electors({ leader, standbys }: SyncKey): readonly string[] {
  return [...(leader === null ? [] : [leader]), ...standbys];
}

/**
 * Counts the votes that `name` needs and has. Only a standby that has stopped its walreceiver votes, because it can
 * confirm no further commits to the former leader.
 */
export function ballot(
  name: string,
  sync: SyncKey,
  peers: readonly PeerFacts[],
  isAhead: (answer: Extract<PeerFacts['answer'], { known: true }>['value']) => boolean,
): {
  readonly needed: number;
  readonly votes: readonly string[];
  /** The members that gave no vote, with reasons. Otherwise an expired certificate would look like an outage. */
  readonly missing: readonly string[];
} {
  const voters = electors(sync);
  const needed = includesName(voters, name) ? sync.quorum : sync.quorum + 1;
  const votes = peers.flatMap((peer) => {
    const { answer } = peer;
    if (!answer.known || peer.name === name || !includesName(voters, peer.name)) return [];
    const { inRecovery, receiving } = answer.value;
    return inRecovery && !receiving && !isAhead(answer.value) ? [peer.name] : [];
  });
  const missing = voters
    .filter((voter) => !includesName([name, ...votes], voter))
    .map(
      (voter) =>
        `${voter} ${whyVoteIsMissing(peers.find((one) => includesName([voter], one.name)))}`,
    );
  return { needed, votes, missing };
}

function whyVoteIsMissing(peer: PeerFacts | undefined): string {
  if (peer === undefined) return 'has no member key';
  if (!peer.answer.known) return `does not answer: ${peer.answer.why}`;
  if (!peer.answer.value.inRecovery) return 'is not a standby';
  return peer.answer.value.receiving ? 'may still receive WAL' : 'is ahead';
}

/**
 * A restored etcd holds an outdated `/sync`. While there is no leader, the newest `/sync` that any member has seen
 * counts, and the winner writes it with the leader key.
 *
 * @param name this member, whose own view is `sync`
 */
export function newestSync(
  name: string,
  { leader, sync, timelines }: Pick<ClusterView, 'leader' | 'sync' | 'timelines'>,
  peers: readonly PeerFacts[],
): SyncKey | null {
  if (leader !== null) return sync;
  let newest = sync;
  for (const { told } of peers) {
    const observation = told && reportedSync(told, timelines);
    if (
      observation === undefined ||
      (newest?.last === true && observation.leader === newest.leader)
    )
      continue;
    if (sync !== null && isFromBefore(told, sync, timelines)) continue;
    if (!isNewer(observation, newest && seenOf(newest), timelines)) continue;
    const { leader, standbys, quorum, revision, timeline = 0 } = observation;
    const modRevision = sync?.modRevision ?? 0;
    newest = { leader, standbys, quorum, modRevision, former: revision, timeline };
  }
  if (newest === null || newest.last === true) return newest;
  const { leader: author } = newest;
  // If this member knows no `/sync` of its own, as after a manual deletion, only itself is sure to have every commit.
  const known = sync ?? { leader: name, standbys: [], quorum: 0 };
  const own = author === name ? known : peers.find((peer) => peer.name === author)?.told?.sync;
  return own ? commonGuarantee(newest, own) : newest;
}

/**
 * The peer has read nothing since before the leader of `sync` was elected, so its revision may be from another etcd.
 */
function isFromBefore(
  told: PeerReport | undefined,
  sync: SyncKey,
  timelines: TimelineReservations | null,
): boolean {
  if (told?.sync?.timeline !== undefined) return false;
  return isOutdated(told?.claimed ?? 0, electedFor({ ...seenOf(sync), timeline: 0 }, timelines));
}

/**
 * The `/sync` that a peer reports. A peer that knows a later election than etcd has not noticed the restore yet, so its
 * report is dated by that election.
 */
function reportedSync(
  { sync, claimed = 0 }: PeerReport,
  timelines: TimelineReservations | null,
): SeenSync | undefined {
  const recorded = timelines?.claims.at(-1)?.[0] ?? Number.POSITIVE_INFINITY;
  return sync && claimed > recorded ? { timeline: claimed, ...sync } : sync;
}

/**
 * The guarantee that holds whichever of two versions from one leader is the later. The leader's own may be older, if it
 * crashed before saving the last one. Other members may remember an earlier etcd with higher revisions.
 */
export function commonGuarantee(newest: SyncKey, own: Omit<SeenSync, 'revision'>): SyncKey {
  const comparable = newest.timeline === undefined && own.timeline === undefined;
  if (comparable || newest.leader !== own.leader) return newest;
  const standbys = newest.standbys.filter((standby) => includesName(own.standbys, standby));
  const quorum = Math.min(Math.max(newest.quorum, own.quorum), standbys.length);
  const same = standbys.length === newest.standbys.length && quorum === newest.quorum;
  return same ? newest : { ...newest, standbys, quorum };
}

export function seenOf(sync: SyncKey): SeenSync {
  const { leader, standbys, quorum, modRevision, former, timeline = 0 } = sync;
  const observation = { leader, standbys, quorum, revision: former ?? modRevision };
  return former === undefined ? observation : { ...observation, timeline };
}

/**
 * Revisions of different etcd clusters are not comparable: an emptied one starts over, and may be replaced by a backup
 * of its predecessor. In that case the version whose leader was elected later is newer.
 */
export function isNewer(
  one: SeenSync,
  other: SeenSync | null,
  timelines: TimelineReservations | null,
): boolean {
  // A later leader may have deleted `/sync` because the mode was turned off.
  if (other === null)
    return one.revision > 0 && electedFor(one, timelines) >= (timelines?.claims.at(-1)?.[0] ?? 0);
  const comparable = one.timeline === undefined && other.timeline === undefined;
  // A version does not become newer when its leader is elected again.
  const term = (seen: SeenSync): number => seen.timeline || electedFor(seen, timelines);
  const later = comparable ? 0 : term(one) - term(other);
  return later === 0 ? one.revision > other.revision : later > 0;
}

/** The last known timeline for which the leader of this `/sync` was elected; 0 for Patroni, which reserves none. */
export function electedFor(
  { leader, timeline = 0 }: SeenSync,
  timelines: TimelineReservations | null,
): number {
  const claim = timelines?.claims.findLast(([, winner]) => winner === leader)?.[0] ?? 0;
  return Math.max(claim, timeline);
}

/** Timeline 0 is unknown (a Patroni leader) and never counts as outdated. */
export function isOutdated(timeline: number, than: number): boolean {
  return timeline !== 0 && timeline < than;
}

/** Whether `/sync` predates the leader of `timeline`, as after an etcd restore or a period with the mode off. */
export function syncPredates(
  timeline: number,
  sync: SyncKey,
  { timelines }: Pick<ClusterView, 'timelines'>,
): boolean {
  // The leader of `/sync` won a later election and was not promoted
  // (test/sim/found/claim-given-back-in-synchronous-mode.json).
  const released = timelines?.claims.some(
    ([after, , who]) => who === sync.leader && after >= timeline,
  );
  if (released && sync.former === undefined) return false;
  return isOutdated(electedFor(seenOf(sync), timelines), timeline);
}
