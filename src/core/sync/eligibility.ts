/** What `/sync` says about who may lead (rule S5; contract 5.9, 5.15; field D40). */
import type { ClusterView, Handover, SeenSync, SyncKey, TimelineClaims } from '../model/cluster.ts';
import type { PeerWord } from '../model/dcs-records.ts';
import type { Position } from '../model/history.ts';
import type { PeerFacts } from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { includesName } from './quorum.ts';

interface View {
  readonly settings: Pick<Settings, 'synchronousMode'>;
  readonly cluster: Pick<ClusterView, 'sync'>;
}

/** `/sync` while it decides: synchronous mode is on, and the key names a leader or cannot be read. */
export function activeSync({ settings, cluster }: View): SyncKey | null {
  const { sync } = cluster;
  if (settings.synchronousMode === 'off' || sync === null) return null;
  return sync.leader !== null || sync.unreadable === true ? sync : null;
}

/**
 * Whether a member holds every acknowledged commit by itself, together with enough others, or is
 * not known to. Without an active `/sync` nobody is asked for more than in asynchronous mode.
 */
export type Vouched = 'alone' | 'by votes' | 'no';

export function vouched(name: string, view: View): Vouched {
  const sync = activeSync(view);
  if (sync === null) return 'alone';
  if (sync.unreadable === true || sync.leader === null) return 'no';
  if (includesName([sync.leader], name)) return 'alone';
  if (includesName(sync.standbys, name)) return sync.quorum === 0 ? 'alone' : 'by votes';
  return view.settings.synchronousMode === 'quorum' ? 'by votes' : 'no';
}

/** Whoever has the end of the leader's clean shutdown has all that it ever acknowledged, whatever `/sync` says (rule F4). */
export function holdsEnd(handover: Handover | null, { lsn, timeline }: Position): boolean {
  const floor = handover?.floorLsn ?? null;
  return floor !== null && lsn >= floor && timeline === handover?.timeline;
}

/** Named in `/sync` as a standby: one that a switchover may go to (contract 3.7, 5.11). */
export function isSynchronous(name: string, { sync }: Pick<ClusterView, 'sync'>): boolean {
  return sync !== null && sync.leader !== null && includesName(sync.standbys, name);
}

/** Whether this leader's promise stands there: one that the store has forgotten has to be written again, whoever's it was. */
export function isOwn({ leader, former }: SyncKey, name: string): boolean {
  return former === undefined && leader !== null && includesName([leader], name);
}

/** Those who vote: the leader and the standbys of `/sync`. */
export function electors({ leader, standbys }: SyncKey): readonly string[] {
  return [...(leader === null ? [] : [leader]), ...standbys];
}

/**
 * Votes that `name` needs besides its own WAL, and those it has. A vote is a promise: only a member
 * that has cut its walreceiver can acknowledge nothing more to the former leader (protocol 0.3).
 */
export function ballot(
  name: string,
  sync: SyncKey,
  peers: readonly PeerFacts[],
  isAhead: (answer: Extract<PeerFacts['answer'], { known: true }>['value']) => boolean,
): {
  readonly needed: number;
  readonly votes: readonly string[];
  /** Who has none to give, and why: an expired certificate looks like a member that is down. */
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
    .map((voter) => `${voter} ${withheld(peers.find((one) => includesName([voter], one.name)))}`);
  return { needed, votes, missing };
}

/** Why a member that is asked for its vote gives none. */
function withheld(peer: PeerFacts | undefined): string {
  if (peer === undefined) return 'has no member key';
  if (!peer.answer.known) return `does not answer: ${peer.answer.why}`;
  if (!peer.answer.value.inRecovery) return 'is not a standby';
  return peer.answer.value.receiving ? 'may still receive WAL' : 'is ahead';
}

/**
 * A store that was restored from a backup says who was synchronous then. While nobody leads, the newest `/sync` that any
 * member has seen counts, and is written with the leader key.
 *
 * @param name this node, whose word `sync` is
 */
export function newestSync(
  name: string,
  { leader, sync, timelines }: Pick<ClusterView, 'leader' | 'sync' | 'timelines'>,
  peers: readonly PeerFacts[],
): SyncKey | null {
  if (leader !== null) return sync;
  let newest = sync;
  for (const { told } of peers) {
    const observation = told && wordOf(told, timelines);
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
  // Where this node knows of no word of its own, as after a deletion by hand, it alone is sure (simulator, b1-2-699).
  const known = sync ?? { leader: name, standbys: [], quorum: 0 };
  const own = author === name ? known : peers.find((peer) => peer.name === author)?.told?.sync;
  return own ? sureOf(newest, own) : newest;
}

/** It has read nothing since before the leader of `sync` was elected: its revision may be of another store. */
function isFromBefore(
  told: PeerWord | undefined,
  sync: SyncKey,
  timelines: TimelineClaims | null,
): boolean {
  if (told?.sync?.timeline !== undefined) return false;
  return isOutdated(told?.claimed ?? 0, electedFor({ ...seenOf(sync), timeline: 0 }, timelines));
}

/** Whoever knows of a later election than this store has not taken notice of the restore yet (simulator, c1-0-5794). */
function wordOf(
  { sync, claimed = 0 }: PeerWord,
  timelines: TimelineClaims | null,
): SeenSync | undefined {
  const recorded = timelines?.claims.at(-1)?.[0] ?? Number.POSITIVE_INFINITY;
  return sync && claimed > recorded ? { timeline: claimed, ...sync } : sync;
}

/**
 * What is true whichever of two words of one leader is its last. Its own may be the older one, as it fell before the last
 * was on its disk (simulator, y1-2404); others may remember a store before that, with higher revisions (simulator, mc3-169).
 */
export function sureOf(newest: SyncKey, own: Omit<SeenSync, 'revision'>): SyncKey {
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
 * Revisions of two stores tell nothing: an emptied one begins again, and may be replaced by a backup of the one before
 * (simulator, fc1-1566). Then it counts whose leader was elected later.
 */
export function isNewer(
  one: SeenSync,
  other: SeenSync | null,
  timelines: TimelineClaims | null,
): boolean {
  // Whoever was elected later has taken it away with the mode (simulator, cts-67).
  if (other === null)
    return one.revision > 0 && electedFor(one, timelines) >= (timelines?.claims.at(-1)?.[0] ?? 0);
  const comparable = one.timeline === undefined && other.timeline === undefined;
  // A word is no newer because its leader was elected again since it was seen (simulator, test-273487).
  const term = (word: SeenSync): number => word.timeline || electedFor(word, timelines);
  const later = comparable ? 0 : term(one) - term(other);
  return later === 0 ? one.revision > other.revision : later > 0;
}

/** Timeline for which its leader was elected, as far as that is known; 0: a Patroni, which claims nothing. */
export function electedFor(
  { leader, timeline = 0 }: SeenSync,
  timelines: TimelineClaims | null,
): number {
  const claim = timelines?.claims.findLast(([, winner]) => winner === leader)?.[0] ?? 0;
  return Math.max(claim, timeline);
}

/** A Patroni is elected for no timeline: then it is not known. */
export function isOutdated(timeline: number, than: number): boolean {
  return timeline !== 0 && timeline < than;
}

/** `/sync` is of a leader before the one of `timeline`: a backup of the store, or a mode that was off, leaves it there. */
export function isBefore(
  timeline: number,
  sync: SyncKey,
  { timelines }: Pick<ClusterView, 'timelines'>,
): boolean {
  // It has won since, and was never promoted (simulator, r38on-404).
  const gaveBack = timelines?.claims.some(
    ([after, , who]) => who === sync.leader && after >= timeline,
  );
  if (gaveBack && sync.former === undefined) return false;
  return isOutdated(electedFor(seenOf(sync), timelines), timeline);
}
