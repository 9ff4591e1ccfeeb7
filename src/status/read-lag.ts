/**
 * Judges a standby by `tenure.maximum_lag_on_reads`: has it replayed what the leader had that long ago? Unlike the
 * time of the last replayed commit, this needs no common clock, and does not grow while the primary is idle. A standby
 * that has not known the leader's position for that long is beyond the limit too. Pure.
 */
import type { ClusterView, SqlFacts } from '../core/model/model.ts';

/** The leader had reached `lsn` by `at`, in monotonic ms. */
interface Position {
  readonly lsn: number;
  readonly at: number;
}

export interface ReadLag {
  /** Oldest first. Only the first is older than the limit. */
  readonly positions: readonly Position[];
  /** Null while the standby is within the limit. */
  readonly exceededSince: number | null;
  /** The upstream's position at the last observation, and when that last rose. */
  readonly heard: Position | null;
  /** It rose at the last observation. */
  readonly hears: boolean;
}

export const NO_READ_LAG: ReadLag = {
  positions: [],
  exceededSince: null,
  heard: null,
  hears: false,
};

const POSITIONS_PER_LIMIT = 10;
/** For transactions to end, and for PgBouncer to move its connections between them. */
const GRACE_MS = 10_000;

/** @param published the leader's position in etcd, which a standby knows even if it does not stream */
export function rememberReadLag(
  before: ReadLag,
  now: number,
  limitMs: number | undefined,
  published: number | null,
  { inRecovery, replayLsn, walReceiver }: SqlFacts,
): ReadLag {
  if (limitMs === undefined || !inRecovery) return NO_READ_LAG;
  const streamed = walReceiver?.latestEndLsn ?? 0;
  const hears = streamed > (before.heard?.lsn ?? 0);
  const heard = hears ? { lsn: streamed, at: now } : before.heard;
  const lsn = Math.max(published ?? 0, streamed);
  if (lsn === 0) return { ...before, hears };
  // A standby that has just started may be hours behind, so the first position counts as old.
  const first = { lsn: published ?? lsn, at: Number.NEGATIVE_INFINITY };
  const known = before.positions.length > 0 ? before.positions : [first];
  const isDue = now - (known.at(-1) ?? first).at >= limitMs / POSITIONS_PER_LIMIT;
  const all = isDue ? [...known, { lsn, at: now }] : known;
  const positions = all.slice(
    Math.max(
      0,
      all.findLastIndex(({ at }) => now - at >= limitMs),
    ),
  );
  // After a failover or a restore, the leader can be behind its former position.
  const exceeded = (replayLsn ?? 0) < Math.min(positions[0]?.lsn ?? 0, lsn);
  return {
    positions,
    exceededSince: exceeded ? (before.exceededSince ?? now) : null,
    heard,
    hears,
  };
}

/** Whether a standby knows how far the primary is, apart from the WAL that arrives. */
export interface Contact {
  readonly isStreaming: boolean;
  /** The last read of etcd, or null if it failed. */
  readonly cluster: Pick<ClusterView, 'leader' | 'status' | 'members' | 'otherSite'> | null;
  readonly paused: boolean;
  /** The leader has no etcd, and reaches this member. */
  readonly failsafe: boolean;
}

/** A walreceiver that is cut off still says `streaming` for a minute, so that state alone proves nothing. */
export function knowsLeaderPosition({ isStreaming, cluster, paused, failsafe }: Contact): boolean {
  if (cluster !== null && isCutOffSite(cluster)) return false;
  if (isStreaming && (cluster !== null || failsafe)) return true;
  // Without a leader nothing is written, except in a pause.
  return cluster !== null && cluster.status.optime !== null && (cluster.leader !== null || !paused);
}

/** The leader of a second site says nothing about the primary's position while it does not stream from there. */
function isCutOffSite({ otherSite, leader, members }: NonNullable<Contact['cluster']>): boolean {
  const holder = members.find(({ name }) => name === leader?.name);
  return (
    otherSite !== undefined &&
    holder?.role === 'standby_leader' &&
    holder.replicationState !== 'streaming'
  );
}

/** A lagging standby gets no new reads. An overdue one also loses its sessions. */
export type ReadVerdict = 'fresh' | 'lagging' | 'overdue';

/** @param knownAt when the standby last knew the leader's position by other means than its stream */
export function readVerdict(
  { exceededSince, heard, hears }: ReadLag,
  now: number,
  limitMs: number,
  knownAt: number,
): ReadVerdict {
  const unknownSince = hears ? now : Math.max(knownAt, heard?.at ?? knownAt);
  const since = Math.min(exceededSince ?? Number.POSITIVE_INFINITY, unknownSince + limitMs);
  if (now < since) return 'fresh';
  return now - since < GRACE_MS ? 'lagging' : 'overdue';
}
