/** Whether memory, file descriptors or etcd grow with time. Pure. */

/** What a figure may gain, beside a fifth of itself. A heap grows in steps, and the history gets an entry for each failover. */
const SLACK = { 'MB of memory': 16, 'file descriptors': 8, 'kB in use': 256, keys: 4 } as const;
const LEAST_SAMPLES = 9;

export interface Sample {
  readonly service: string;
  /** Tells one process from all others. */
  readonly process: string;
  readonly unit: keyof typeof SLACK;
  readonly value: number;
}

const quantile = (samples: readonly Sample[], share: number): number =>
  samples.map(({ value }) => value).sort((one, other) => one - other)[
    Math.floor(samples.length * share)
  ] ?? 0;

interface Trend {
  readonly text: string;
  readonly grows: boolean;
}

/**
 * Compares the first and last third of each series. A series by process shows a leak, and one by
 * service shows what accumulates across restarts.
 * @param samples in the order of time
 */
export function trends(samples: readonly Sample[], by: 'service' | 'process'): Trend[] {
  return [...Map.groupBy(samples, (one) => `${one[by]} ${one.unit}`).values()].flatMap((series) => {
    const [first] = series;
    if (first === undefined || series.length < LEAST_SAMPLES) return [];
    const third = Math.floor(series.length / 3);
    const early = quantile(series.slice(0, third), 0.5);
    // A leak also raises the low values, which the connections of a running doctor do not.
    const late = quantile(series.slice(-third), 0.25);
    return {
      text: `${first[by]}: from ${early} to ${late} ${first.unit}`,
      grows: late > early * 1.2 + SLACK[first.unit],
    };
  });
}
