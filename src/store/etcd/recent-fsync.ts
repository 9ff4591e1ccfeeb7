/**
 * How long an etcd member's fsync takes now. Its metrics only have totals since its start, in which a disk that has
 * become slow would not show for weeks.
 */
import type { Clock } from '../../base/clock.ts';

const TRIALS = 3;
/** No further trial begins after this time. */
const TRIALS_MS = 1200;

export interface FsyncTotals {
  readonly seconds: number;
  readonly count: number;
}

export interface FsyncSource {
  readonly clock: Clock;
  readonly readTotals: () => Promise<FsyncTotals>;
  /** Makes the member flush its WAL. */
  readonly write: () => Promise<void>;
}

/** Null: there was no fsync between the two, or etcd has restarted. */
function meanMs(from: FsyncTotals, to: FsyncTotals): number | null {
  const [count, seconds] = [to.count - from.count, to.seconds - from.seconds];
  return count > 0 && seconds >= 0 ? Math.round((1000 * seconds) / count) : null;
}

/**
 * Times a few writes of its own and returns their median, so that neither the past nor a single slow fsync counts.
 * Null: the member has flushed nothing.
 */
export async function recentFsyncMs(
  { clock, readTotals, write }: FsyncSource,
  present: FsyncTotals,
): Promise<number | null> {
  const end = clock.now() + TRIALS_MS;
  const samples: number[] = [];
  let from = present;
  for (let trial = 0; trial < TRIALS && clock.now() < end; trial++) {
    // A write that times out may still have been flushed.
    await write().catch(() => undefined);
    const to = await readTotals();
    const ms = meanMs(from, to);
    if (ms !== null) samples.push(ms);
    from = to;
  }
  return samples.sort((a, b) => a - b)[Math.floor(samples.length / 2)] ?? null;
}
