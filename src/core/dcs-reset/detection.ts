/** Detects, from one HA cycle to the next, that etcd was restored or replaced. */
import type { ClusterView, LeaderKey } from '../model/cluster.ts';
import type { Known } from '../model/known.ts';

export type SeenKey = Pick<LeaderKey, 'leaseId' | 'modRevision'>;

/** More leader changes than a backup that is restored under running daemons is likely to be behind. */
const LEADER_KEYS_KEPT = 50;

/** What this daemon has seen of etcd resets, that is, restores and replacements. */
export interface EtcdResetMemory {
  /** The number of resets, from {@link ClusterView.replaced}. */
  readonly replaced: number;
  /** When the last reset was noticed; null if there was none. */
  readonly since: number | null;
  /** The leader before that reset, as far as this daemon knows. */
  readonly leader: string | null;
  /** The mod_revision of the leader key that etcd had right after the reset; 0 if it had none. */
  readonly leaderKey: number;
  /** The leader keys seen since the reset, newest last. `past` has those that were superseded before a reset. */
  readonly keys: readonly SeenKey[];
  readonly past: readonly SeenKey[];
  /** The newest timeline reservation in etcd in the last cycle; 0 if there was none. */
  readonly claimed: number;
  /** The highest timeline reservation seen since the reset, including released ones. */
  readonly highest: number;
}

export const NO_ETCD_RESET: EtcdResetMemory = {
  replaced: 0,
  since: null,
  leader: null,
  leaderKey: 0,
  keys: [],
  past: [],
  claimed: 0,
  highest: 0,
};

export function rememberEtcdReset(
  store: EtcdResetMemory,
  lastLeader: string | null,
  now: number,
  cluster: Known<ClusterView>,
): EtcdResetMemory {
  if (!cluster.known) return store;
  const { replaced = 0, leader, timelines } = cluster.value;
  const claimed = timelines?.claims.at(-1)?.[0] ?? 0;
  const currentKey =
    leader === null ? [] : [{ leaseId: leader.leaseId, modRevision: leader.modRevision }];
  if (replaced === store.replaced) {
    const same = { ...store, claimed, highest: Math.max(claimed, store.highest) };
    if (leader === null || isAmong(store.keys.slice(-1), leader)) return same;
    return { ...same, keys: [...store.keys, ...currentKey].slice(-LEADER_KEYS_KEPT) };
  }
  const past = [...store.past, ...store.keys.slice(0, -1)].slice(-LEADER_KEYS_KEPT);
  const leaderKey = leader?.modRevision ?? 0;
  const claims = { claimed, highest: claimed };
  return {
    replaced,
    since: now,
    leader: lastLeader,
    leaderKey,
    keys: currentKey,
    past,
    ...claims,
  };
}

/**
 * Detects a restore that happened before this daemon started: the leader key names this member, although its state file
 * names a successor. That successor may still be leading, cut off from this etcd (rule S1).
 */
export function rememberBackup(
  store: EtcdResetMemory,
  name: string,
  successor: string | null,
  now: number,
  cluster: Known<Pick<ClusterView, 'leader'>>,
): EtcdResetMemory {
  const leader = cluster.known ? cluster.value.leader : null;
  if (successor === null || store.since !== null || leader?.name !== name) return store;
  return { ...store, since: now, leader: successor, leaderKey: leader.modRevision };
}

/** Only a backup can bring back a key with the same lease and mod_revision. */
export function isAmong(keys: readonly SeenKey[], { leaseId, modRevision }: SeenKey): boolean {
  return keys.some((key) => key.leaseId === leaseId && key.modRevision === modRevision);
}
