/** The inputs and result of a candidacy check, and which peers' answers count in the leader race. */

import { COMING_BACK_MS } from '../memory/former-members.ts';
import type { Position } from '../model/history.ts';
import type { ClusterView, Handover, Member, PeerFacts } from '../model/model.ts';
import type { PromotionObstacle } from '../model/promotion-obstacle.ts';
import type { ReplayLag } from '../model/replay-obstacle.ts';
import type { Settings } from '../model/settings.ts';
import { staysOutOfRace } from '../model/tags.ts';
import { activeSync, syncPredates } from '../sync/eligibility.ts';
import { newestPeerReservation, recordedTimeline } from '../timeline/reservations.ts';

export interface Candidacy {
  readonly eligible: boolean;
  readonly why: string;
  /** True if the member is ineligible only for now, so the check is repeated soon. */
  readonly waiting: boolean;
  /** The peer that is ahead. This member has to stop receiving WAL so that their LSNs can be compared. */
  readonly behind?: string;
  /** This member waits for a better candidate, which may need its vote. */
  readonly yields?: true;
}

export interface CandidateSituation {
  readonly name: string;
  /** The end of this member's WAL, received or replayed. It comes from PostgreSQL, never from etcd (field D34). */
  readonly position: Position;
  /** Absent: this node has replayed all its WAL, and nothing holds replay back. */
  readonly replay?: ReplayLag | undefined;
  readonly peers: readonly PeerFacts[];
  readonly cluster: ClusterView;
  readonly settings: Settings;
  /** The valid marker of a leader that released the leader key; null if the key vanished without one. */
  readonly handover: Handover | null;
  /** The member that an operator named for a manual failover; null if there is none. */
  readonly requested: string | null;
  /** How long the leader key has been free, ms. */
  readonly leaderlessMs: number;
  /** Time since the first winner after the last switchover lost the key without being promoted; 0 if none did. */
  readonly unmetShutdownLsnMs: number;
  /** How long this member's own key has existed. It is short after an etcd outage. */
  readonly memberMs: number;
  /** This member could not reach etcd less than one ttl ago, so other members may be about to reconnect too. */
  readonly hadRecentEtcdOutage: boolean;
  /** The timelines that this member was elected for, according to its state file. */
  readonly promotedHere: readonly number[];
  /** The last leader that this member saw. `timeline` is the one it published, and is set only for Patroni. */
  readonly lastLeader: { readonly name: string; readonly timeline?: number } | null;
  /** Why the required watchdog cannot be used; null if no failure is known. */
  readonly watchdogFailure: string | null;
  readonly obstacle?: PromotionObstacle | undefined;
  /** For how long this member's WAL has been unverified; undefined if it is verified. */
  readonly unverifiedMs?: number | undefined;
  /** This member has not reached the end of its own WAL, which may break off earlier than its files suggest. */
  readonly recovering?: boolean | undefined;
}

export const yes = (why: string): Candidacy => ({ eligible: true, why, waiting: false });
export const no = (why: string): Candidacy => ({ eligible: false, why, waiting: false });
export const wait = (why: string): Candidacy => ({ eligible: false, why, waiting: true });

type Answered = Extract<PeerFacts['answer'], { known: true }>['value'];

/** Whether the member's tags allow its promotion, and it reports nothing that prevents one. */
export function mayLead(member: Member): boolean {
  return !staysOutOfRace(member.tags) && member.tenure?.promotionObstacle === undefined;
}

/**
 * Whether a peer that answers will never take the leader key. Its tags or its watchdog forbid that, it cannot be
 * promoted, or it has had no member key for one ttl and so cannot reach etcd.
 */
export function neverLeads(
  name: string,
  { tags, ...facts }: Answered,
  situation: CandidateSituation,
): boolean {
  if (facts.watchdogFailed || staysOutOfRace(tags)) return true;
  const member = situation.cluster.members.find((one) => one.name === name);
  if (member !== undefined) return member.tenure?.promotionObstacle !== undefined;
  // After an outage of its own, this member allows two: it may have been frozen for almost a ttl and kept its key.
  const patienceMs =
    (situation.hadRecentEtcdOutage || refusesRestoredEtcd(name, situation) ? 2 : 1) *
    situation.settings.ttlMs;
  return Math.min(situation.leaderlessMs, situation.memberMs) > patienceMs;
}

/**
 * The peer's answer; null if it gave none or has not read etcd for more than one ttl. Such a peer cannot take the
 * leader key, even if its lease is alive. An old read is ignored if this member could not reach etcd either.
 */
export function answerOf(name: string, situation: CandidateSituation): Answered | null {
  const { answer, told } = situation.peers.find((peer) => peer.name === name) ?? {};
  const reads =
    situation.hadRecentEtcdOutage || (told?.readMs ?? 0) <= longestReadGapMs(situation.settings);
  return answer?.known === true && reads ? answer.value : null;
}

/**
 * The longest gap between two reads by a member that refuses a restored etcd. It refuses for one ttl after the last
 * reply, which may come one loop_wait after its last read.
 */
function longestReadGapMs({ ttlMs, loopWaitMs }: Pick<Settings, 'ttlMs' | 'loopWaitMs'>): number {
  return ttlMs + loopWaitMs + COMING_BACK_MS;
}

/** The peer knows of an election that etcd lacks, so it treats etcd as restored and refuses it for just over one ttl. */
function refusesRestoredEtcd(name: string, { peers, cluster }: CandidateSituation): boolean {
  const claimed = peers.find((peer) => peer.name === name)?.told?.claimed ?? 0;
  return claimed > (recordedTimeline(cluster) ?? 0);
}

/**
 * Whether this member led last and a restore of etcd brought back the `/sync` of an earlier leader. That leader has
 * less WAL and waits for this member, which `/sync` excludes. Without this exception no member would be promoted.
 */
export function outgrewSync(situation: CandidateSituation): boolean {
  const { timeline, lsn } = situation.position;
  const sync = activeSync(situation);
  if (sync === null || sync.leader === null || !situation.promotedHere.includes(timeline))
    return false;
  const claimed = (situation.cluster.timelines?.claims ?? []).map(([number]) => number);
  const later = [...claimed, newestPeerReservation(situation.peers)].filter(
    (number) => number > timeline,
  );
  if (later.some((number) => !situation.promotedHere.includes(number))) return false;
  const former = answerOf(sync.leader, situation);
  if (former?.timeline !== timeline || !syncPredates(timeline, sync, situation.cluster))
    return false;
  return former.inRecovery && !former.receiving && former.position < lsn;
}
