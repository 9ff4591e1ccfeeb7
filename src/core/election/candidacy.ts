/** The inputs and result of a candidacy check, and which peers' answers count in the leader race. */

import { COMING_BACK_MS } from '../memory/former-members.ts';
import type { Position } from '../model/history.ts';
import type { ClusterView, Handover, Member, PeerFacts } from '../model/model.ts';
import type { ReplayLag } from '../model/replay-obstacle.ts';
import type { Settings } from '../model/settings.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { activeSync, isBefore } from '../sync/eligibility.ts';
import { claimedElsewhere, recordedTimeline } from '../timeline/reservations.ts';

export interface Candidacy {
  readonly eligible: boolean;
  readonly why: string;
  /** Not eligible now, but only because somebody else should come first: look again soon. */
  readonly waiting: boolean;
  /** Whoever is ahead, and waits for this member to receive nothing more. */
  readonly behind?: string;
  /** It waits for a better candidate, which may need its vote. */
  readonly yields?: true;
}

export interface CandidateSituation {
  readonly name: string;
  /** Where this node's own WAL ends now: received or replayed, whichever is further. Asked fresh, never from the store (field D34). */
  readonly position: Position;
  /** Absent: this node has replayed all its WAL, and nothing holds replay back. */
  readonly replay?: ReplayLag | undefined;
  readonly peers: readonly PeerFacts[];
  readonly cluster: ClusterView;
  readonly settings: Settings;
  /** Valid hand-over marker of the leader that resigned, null when it vanished. */
  readonly handover: Handover | null;
  /** Member that an operator named for a failover while nobody leads (contract 5.9c); null: none. */
  readonly requested: string | null;
  /** How long the leader key has been free, ms. */
  readonly leaderlessMs: number;
  /** How long ago the first winner after the last planned hand-over was without the key again, ms; 0: none was. */
  readonly unmetFloorMs: number;
  /** How long this node's own member key has been there, ms: little after an outage of the store. */
  readonly memberMs: number;
  /** This node could not read the store either, less than a ttl ago: others may be back at any moment. */
  readonly wasBlind: boolean;
  /** Timelines that this node was elected for, as its disk remembers. */
  readonly promotedHere: readonly number[];
  /** The last leader, and if that was a Patroni the timeline that it said it writes on; null: none was seen. */
  readonly lastLeader: { readonly name: string; readonly timeline?: number } | null;
  /** Why the watchdog that this node needs cannot be used, null when nothing is known against it. */
  readonly watchdogFailure: string | null;
}

export const yes = (why: string): Candidacy => ({ eligible: true, why, waiting: false });
export const no = (why: string): Candidacy => ({ eligible: false, why, waiting: false });
export const wait = (why: string): Candidacy => ({ eligible: false, why, waiting: true });

type Answered = Extract<PeerFacts['answer'], { known: true }>['value'];

/** As far as its tags go. */
export function mayLead(member: Member): boolean {
  return !staysOutOfRace(member.tags);
}

/** It answers, and never takes the key: it must not, or has had none of its own for a ttl and cannot reach the store. */
export function neverLeads(
  name: string,
  { tags, ...facts }: Answered,
  s: CandidateSituation,
): boolean {
  if (facts.watchdogFailed || staysOutOfRace(tags)) return true;
  const here = s.cluster.members.some((member) => member.name === name);
  // This node may have stood still for almost a ttl of that time, and kept its own key (simulator, test-62276).
  const patienceMs = (s.wasBlind || refusesStore(name, s) ? 2 : 1) * s.settings.ttlMs;
  return !here && Math.min(s.leaderlessMs, s.memberMs) > patienceMs;
}

/**
 * Null: it gives none, or has not read the store for more than a ttl and cannot take the key: its lease may live all the same
 * (simulator, t7-0-7831). After an outage that was everybody's that says nothing (simulator, c1-1-12451).
 */
export function answerOf(name: string, s: CandidateSituation): Answered | null {
  const { answer, told } = s.peers.find((peer) => peer.name === name) ?? {};
  const reads = s.wasBlind || (told?.readMs ?? 0) <= unreadMs(s.settings);
  return answer?.known === true && reads ? answer.value : null;
}

/**
 * From read to read of a member that refuses a restored store, ms: it does so for a ttl from its last answer, which may be
 * a loop_wait after its last read (simulator, test-952978).
 */
function unreadMs({ ttlMs, loopWaitMs }: Pick<Settings, 'ttlMs' | 'loopWaitMs'>): number {
  return ttlMs + loopWaitMs + COMING_BACK_MS;
}

/** It knows of an election that this store does not: it reads it only after a ttl, and a moment more (simulator, test-196026). */
function refusesStore(name: string, { peers, cluster }: CandidateSituation): boolean {
  const claimed = peers.find((peer) => peer.name === name)?.told?.claimed ?? 0;
  return claimed > (recordedTimeline(cluster) ?? 0);
}

/**
 * This node led last, and a backup of the store has brought back the `/sync` of an earlier leader. That one may lead
 * but has less, so it waits for this node, which `/sync` bars: nobody would lead (simulator, a1s-4359).
 */
export function outgrewSync(s: CandidateSituation): boolean {
  const { timeline, lsn } = s.position;
  const sync = activeSync(s);
  if (sync === null || sync.leader === null || !s.promotedHere.includes(timeline)) return false;
  const claimed = (s.cluster.timelines?.claims ?? []).map(([number]) => number);
  const later = [...claimed, claimedElsewhere(s.peers)].filter((number) => number > timeline);
  if (later.some((number) => !s.promotedHere.includes(number))) return false;
  const former = answerOf(sync.leader, s);
  if (former?.timeline !== timeline || !isBefore(timeline, sync, s.cluster)) return false;
  return former.inRecovery && !former.receiving && former.position < lsn;
}
