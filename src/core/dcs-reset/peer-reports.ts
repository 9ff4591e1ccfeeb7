/**
 * Remembers what peers reported about etcd before a restore, since their member keys expire while they reject the
 * restored one.
 */

import type { ClusterView } from '../model/cluster.ts';
import type { PeerReport, RememberedPeerReport } from '../model/dcs-records.ts';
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

/** Peers reject a restored etcd for at most one `ttl`, and then need some time to return. */
const TTLS_KEPT = 2;

export function rememberPeerReports(
  before: readonly RememberedPeerReport[],
  { now, cluster, peers, settings }: Answers,
): readonly RememberedPeerReport[] {
  if (!cluster.known) return before;
  const view = cluster.value;
  const received = peers.flatMap(({ name, told, toldAt }) =>
    told === undefined || toldAt !== undefined ? [] : [{ name, at: now, told }],
  );
  const kept = before.filter(
    ({ name, at }) =>
      now - at < TTLS_KEPT * settings.ttlMs && received.every((one) => one.name !== name),
  );
  const relevant = [...kept, ...received].filter(({ told }) =>
    addsToEtcd(told, view, settings.ttlMs),
  );
  return relevant.length === 0 && before.length === 0 ? before : relevant;
}

/** A report is worth keeping only if it shows a recent reset, or a leader, reservation or `/sync` that etcd lacks. */
function addsToEtcd(report: PeerReport, view: ClusterView, ttlMs: number): boolean {
  const { claimed = 0, sync, leadsMs, newStore } = report;
  if (newStore !== undefined && newStore.ms < ttlMs) return true;
  if (leadsMs !== undefined && view.leader === null) return true;
  const revision = view.sync?.former ?? view.sync?.modRevision ?? 0;
  return claimed > (recordedTimeline(view) ?? 0) || (sync?.revision ?? 0) > revision;
}

/**
 * Adds the last reports of peers that did not answer, or were not queried because they have no member key. A peer that
 * led by a proven lease may accept writes until that lease ends, although etcd has no record of it (rule S1).
 */
export function withRememberedReports(
  peers: readonly PeerFacts[],
  { told: remembered }: Pick<Memory, 'told'>,
  now: number,
): readonly PeerFacts[] {
  const unanswered = remembered.filter(
    ({ name }) => !peers.some((peer) => peer.name === name && peer.told !== undefined),
  );
  const gone = { known: false, why: 'its member key is gone' } as const;
  const others = peers.filter(({ name }) => unanswered.every((one) => one.name !== name));
  return [
    ...others,
    ...unanswered.map(({ name, at, told }) => {
      const answer = peers.find((peer) => peer.name === name)?.answer ?? gone;
      const { leadsMs = 0, ...report } = told;
      const left = at + leadsMs - now;
      const leads = left > 0 && { leadsMs: left };
      const newStore = report.newStore && {
        newStore: { ...report.newStore, ms: report.newStore.ms + now - at },
      };
      return { name, answer, told: { ...report, ...newStore, ...leads }, toldAt: at };
    }),
  ];
}

/** Within this time, a member that still relies on the state before an etcd reset has read the new state. */
export const NOTICED_MS = 5000;

export interface LeadershipBeforeReset {
  /** When the leadership from before the reset has certainly ended. */
  readonly until: number;
  /** The leader before the reset, if known. */
  readonly leader: string | null;
}

/**
 * The leadership from before an etcd reset; null if there was no reset or its leases have expired. Peer reports count
 * too, because a daemon that has just started saw no reset, and the old leader may still accept writes (rule S1).
 */
export function leadershipBeforeReset({
  now,
  cluster,
  peers,
  settings: { ttlMs },
  memory,
}: Observation): LeadershipBeforeReset | null {
  // A released timeline reservation is no sign of a reset.
  const { since, leader, highest } = memory.store;
  const recorded = cluster.known ? (recordedTimeline(cluster.value) ?? 0) : 0;
  const noticed = (memory.leaderlessSince ?? now) + Math.min(ttlMs, NOTICED_MS);
  const own = since === null ? [] : [{ until: since + ttlMs, leader }];
  const stores = peers.flatMap(({ told }): readonly LeadershipBeforeReset[] => {
    const { newStore, claimed = 0, holder = null } = told ?? {};
    if (newStore !== undefined && newStore.ms < ttlMs)
      return [{ until: now - newStore.ms + ttlMs, leader: newStore.leader }];
    return claimed > Math.max(recorded, highest) ? [{ until: noticed, leader: holder }] : [];
  });
  return [...own, ...stores].find(({ until }) => now < until) ?? null;
}
