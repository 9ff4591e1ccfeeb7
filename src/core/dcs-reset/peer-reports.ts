/**
 * Remembers what peers reported about etcd before a restore, since their member keys expire while they reject the
 * restored one (simulator, n11-0-13852).
 */

import type { ClusterView } from '../model/cluster.ts';
import type { PeerWord, Told } from '../model/dcs-records.ts';
import type { Known } from '../model/known.ts';
import type { Memory } from '../model/memory.ts';
import type { Observation, PeerFacts } from '../model/model.ts';
import { recordedTimeline } from '../timeline/reservations.ts';

interface Answers {
  readonly now: number;
  readonly cluster: Known<ClusterView>;
  readonly peers: readonly PeerFacts[];
  readonly settings: { readonly ttlMs: number };
}

/** They refuse it for a ttl at most, and need a moment to be back. */
const TTLS_KEPT = 2;

export function rememberTold(
  before: readonly Told[],
  { now, cluster, peers, settings }: Answers,
): readonly Told[] {
  if (!cluster.known) return before;
  const view = cluster.value;
  const heard = peers.flatMap(({ name, told, toldAt }) =>
    told === undefined || toldAt !== undefined ? [] : [{ name, at: now, told }],
  );
  const kept = before.filter(
    ({ name, at }) =>
      now - at < TTLS_KEPT * settings.ttlMs && heard.every((one) => one.name !== name),
  );
  const news = [...kept, ...heard].filter(({ told }) => isNews(told, view, settings.ttlMs));
  return news.length === 0 && before.length === 0 ? before : news;
}

/** Only where this store is not the one that they saw, or has lost the key of who leads. */
function isNews(word: PeerWord, view: ClusterView, ttlMs: number): boolean {
  const { claimed = 0, sync, leadsMs, newStore } = word;
  if (newStore !== undefined && newStore.ms < ttlMs) return true;
  if (leadsMs !== undefined && view.leader === null) return true;
  const revision = view.sync?.former ?? view.sync?.modRevision ?? 0;
  return claimed > (recordedTimeline(view) ?? 0) || (sync?.revision ?? 0) > revision;
}

/**
 * With the last word of those who give no answer now, or are not asked, as they have no member key. Who led by a proven
 * lease may write to its end: this store knows nothing of it (rule S1; simulator, pa0-857).
 */
export function withTold(
  peers: readonly PeerFacts[],
  { told: remembered }: Pick<Memory, 'told'>,
  now: number,
): readonly PeerFacts[] {
  const silent = remembered.filter(
    ({ name }) => !peers.some((peer) => peer.name === name && peer.told !== undefined),
  );
  const gone = { known: false, why: 'its member key is gone' } as const;
  const others = peers.filter(({ name }) => silent.every((one) => one.name !== name));
  return [
    ...others,
    ...silent.map(({ name, at, told }) => {
      const answer = peers.find((peer) => peer.name === name)?.answer ?? gone;
      const { leadsMs = 0, ...word } = told;
      const left = at + leadsMs - now;
      const leads = left > 0 && { leadsMs: left };
      const newStore = word.newStore && {
        newStore: { ...word.newStore, ms: word.newStore.ms + now - at },
      };
      return { name, answer, told: { ...word, ...newStore, ...leads }, toldAt: at };
    }),
  ];
}

/** Until then a member that goes by the store before this one has read the present one, ms. */
export const NOTICED_MS = 5000;

export interface FormerStore {
  /** Nobody leads by it any more, monotonic ms. */
  readonly until: number;
  /** Who led there, as far as is known. */
  readonly leader: string | null;
}

/**
 * The store before this one as the others have it; null: there was none, or all of its leases have ended. A daemon that has
 * just begun saw no other, and who led there may write to the end of its lease (rule S1; simulator, pi0-13936).
 */
export function formerStore({
  now,
  cluster,
  peers,
  settings: { ttlMs },
  memory,
}: Observation): FormerStore | null {
  // A claim that was given back is no sign of another store (simulator, rd0-21246).
  const { since, leader, highest } = memory.store;
  const recorded = cluster.known ? (recordedTimeline(cluster.value) ?? 0) : 0;
  const noticed = (memory.leaderlessSince ?? now) + Math.min(ttlMs, NOTICED_MS);
  const own = since === null ? [] : [{ until: since + ttlMs, leader }];
  const stores = peers.flatMap(({ told }): readonly FormerStore[] => {
    const { newStore, claimed = 0, holder = null } = told ?? {};
    if (newStore !== undefined && newStore.ms < ttlMs)
      return [{ until: now - newStore.ms + ttlMs, leader: newStore.leader }];
    return claimed > Math.max(recorded, highest) ? [{ until: noticed, leader: holder }] : [];
  });
  return [...own, ...stores].find(({ until }) => now < until) ?? null;
}
