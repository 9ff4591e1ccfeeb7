/** How fast a file system fills, and when its space counts as short. Pure. */

const MB = 1024 ** 2;
const GB = 1024 ** 3;
const MINUTE_MS = 60_000;
const SAMPLE_MS = 5000;
const KEPT_MS = 32 * MINUTE_MS;

export interface Sample {
  /** Monotonic ms. */
  readonly at: number;
  readonly usedBytes: number;
}

type Growth = Readonly<Record<'present' | 'over3Minutes' | 'over30Minutes', number | null>>;

export function withSample(samples: readonly Sample[], now: Sample): readonly Sample[] {
  const last = samples.at(-1);
  if (last !== undefined && now.at - last.at < SAMPLE_MS) return samples;
  return [...samples.filter(({ at }) => now.at - at < KEPT_MS), now];
}

export function growthOf(samples: readonly Sample[], now: Sample): Growth {
  const before = (minutes: number): Sample | undefined =>
    minutes === 0 ? now : samples.findLast(({ at }) => now.at - at >= minutes * MINUTE_MS);
  const rate = (from?: Sample, to?: Sample): number | null =>
    from && to && to.at - from.at >= SAMPLE_MS
      ? Math.round((1000 * (to.usedBytes - from.usedBytes)) / (to.at - from.at))
      : null;
  const lowest = (third: number): number | null => {
    const rates = [0, 1, 2].flatMap((n) => rate(before((n + 1) * third), before(n * third)) ?? []);
    return rates.length === 3 ? Math.min(...rates) : null;
  };
  return {
    present: rate(before(1) ?? samples[0], now),
    over3Minutes: lowest(1),
    over30Minutes: lowest(10),
  };
}

/** A small file system needs a larger share free, and at least a few WAL segments. */
export function shortageOf(disk: {
  readonly freeBytes: number;
  readonly usedBytes: number;
  readonly growth: Growth;
}): 'error' | 'warning' | null {
  const { freeBytes, usedBytes, growth } = disk;
  const size = freeBytes + usedBytes;
  if (freeBytes < Math.max(0.02 * size, Math.min(0.05 * size, GB), 32 * MB)) return 'error';
  const needed = Math.max(
    0.05 * size,
    Math.min(0.15 * size, 4 * GB),
    64 * MB,
    // A few minutes of growth on a mostly empty disk are an ordinary load, or pg_wal reaching max_wal_size.
    Math.min(size / 2, (growth.over3Minutes ?? 0) * 15 * 60),
    (growth.over30Minutes ?? 0) * 12 * 3600,
  );
  return freeBytes < needed ? 'warning' : null;
}
