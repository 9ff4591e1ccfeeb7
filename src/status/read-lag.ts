/**
 * Judges a standby by `tenure.maximum_lag_on_reads`: has it replayed what the leader had that long ago? Unlike the
 * time of the last replayed commit, this needs no common clock, and does not grow while the primary is idle. Pure.
 */
import type { SqlFacts } from '../core/model/model.ts';

/** The leader had reached `lsn` by `at`, in monotonic ms. */
interface Position {
  readonly lsn: number;
  readonly at: number;
}

export interface ReadLag {
  /** Oldest first. Only the first is older than the limit. */
  readonly positions: readonly Position[];
  readonly exceeded: boolean;
}

export const NO_READ_LAG: ReadLag = { positions: [], exceeded: false };

const POSITIONS_PER_LIMIT = 10;

/** @param published the leader's position in etcd, which a standby knows even if it does not stream */
export function rememberReadLag(
  before: ReadLag,
  now: number,
  limitMs: number | undefined,
  published: number | null,
  { inRecovery, replayLsn, walReceiver }: SqlFacts,
): ReadLag {
  if (limitMs === undefined || !inRecovery) return NO_READ_LAG;
  const lsn = Math.max(published ?? 0, walReceiver?.latestEndLsn ?? 0);
  if (lsn === 0) return before;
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
  return { positions, exceeded: (replayLsn ?? 0) < Math.min(positions[0]?.lsn ?? 0, lsn) };
}
