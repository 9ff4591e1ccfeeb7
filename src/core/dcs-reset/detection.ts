/** Detects, from one HA cycle to the next, that etcd was restored or replaced. */
import type { ClusterView, LeaderKey } from '../model/cluster.ts';
import type { Known } from '../model/known.ts';

export type SeenKey = Pick<LeaderKey, 'leaseId' | 'modRevision'>;

/** More than any backup is back that somebody restores with daemons running. */
const KEPT = 50;

/** What a daemon has lived through of a store that became another one. */
export interface StoreMemory {
  /** How often, as the view has it. */
  readonly replaced: number;
  /** When the present one was first seen, monotonic ms; null: there was no other before. */
  readonly since: number | null;
  /** Who led in the one before, as far as this daemon knows. */
  readonly leader: string | null;
  /** mod_revision of the leader key that the present one began with; 0: it had none. */
  readonly leaderKey: number;
  /** Leader keys that this daemon has seen in the present one, newest last; those of the ones before that others took the place of. */
  readonly keys: readonly SeenKey[];
  readonly past: readonly SeenKey[];
  /** Newest timeline that was claimed in the present one at the last look; 0: none. */
  readonly claimed: number;
  /** The highest that this daemon has seen claimed there, also if it was given back. */
  readonly highest: number;
}

export const FIRST_STORE: StoreMemory = {
  replaced: 0,
  since: null,
  leader: null,
  leaderKey: 0,
  keys: [],
  past: [],
  claimed: 0,
  highest: 0,
};

export function rememberStore(
  store: StoreMemory,
  lastLeader: string | null,
  now: number,
  cluster: Known<ClusterView>,
): StoreMemory {
  if (!cluster.known) return store;
  const { replaced = 0, leader, timelines } = cluster.value;
  const claimed = timelines?.claims.at(-1)?.[0] ?? 0;
  const observation =
    leader === null ? [] : [{ leaseId: leader.leaseId, modRevision: leader.modRevision }];
  if (replaced === store.replaced) {
    const same = { ...store, claimed, highest: Math.max(claimed, store.highest) };
    if (leader === null || isAmong(store.keys.slice(-1), leader)) return same;
    return { ...same, keys: [...store.keys, ...observation].slice(-KEPT) };
  }
  const past = [...store.past, ...store.keys.slice(0, -1)].slice(-KEPT);
  const leaderKey = leader?.modRevision ?? 0;
  const claims = { claimed, highest: claimed };
  return {
    replaced,
    since: now,
    leader: lastLeader,
    leaderKey,
    keys: observation,
    past,
    ...claims,
  };
}

/**
 * Nothing but a backup brings the leader key of this member back after another one has taken its place, which a daemon that
 * has just begun knows from its own record: that one may lead on, cut off from this store (rule S1; simulator, h-2-1-687).
 */
export function rememberBackup(
  store: StoreMemory,
  name: string,
  successor: string | null,
  now: number,
  cluster: Known<Pick<ClusterView, 'leader'>>,
): StoreMemory {
  const leader = cluster.known ? cluster.value.leader : null;
  if (successor === null || store.since !== null || leader?.name !== name) return store;
  return { ...store, since: now, leader: successor, leaderKey: leader.modRevision };
}

/** A key keeps lease and mod_revision in a backup, and in no other way has anybody both again. */
export function isAmong(keys: readonly SeenKey[], { leaseId, modRevision }: SeenKey): boolean {
  return keys.some((key) => key.leaseId === leaseId && key.modRevision === modRevision);
}
