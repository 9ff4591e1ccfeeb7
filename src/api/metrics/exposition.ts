/**
 * Prometheus's text format, version 0.0.4. prom-client cannot write a value such as `040104` or Patroni's extra
 * comment, takes 16 MB, and blocks the event loop for 0.2 s while it loads (docs/contributing/decisions.md).
 */
import type { Histogram } from '../../base/measures.ts';

export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  /** `_bucket` and the like; default: none. */
  readonly suffix?: string;
  readonly labels?: Labels;
  /** A string is written unchanged. */
  readonly value: number | string;
}

export interface Metric<From> {
  readonly name: string;
  readonly type: 'gauge' | 'counter' | 'histogram';
  readonly help: string;
  /** An extra comment line below the help. */
  readonly comment?: string;
  /** An unknown value has no samples, and its metric is omitted (rule S4). */
  readonly samples: (from: From) => readonly Sample[];
}

/** @param labels the first labels of every sample */
export function exposition<From>(
  metrics: readonly Metric<From>[],
  from: From,
  labels: Labels,
): string {
  return metrics.map((metric) => metricText(metric, metric.samples(from), labels)).join('');
}

function metricText<From>(
  { name, type, help, comment }: Metric<From>,
  samples: readonly Sample[],
  common: Labels,
): string {
  if (samples.length === 0) return '';
  const lines = [
    `# HELP ${name} ${escaped(help)}`,
    ...(comment === undefined ? [] : [`# ${comment}`]),
    `# TYPE ${name} ${type}`,
    ...samples.map(({ suffix = '', labels = {}, value }) => {
      const all = Object.entries({ ...common, ...labels });
      const shown = all.map(
        ([label, text]) => `${label}="${escaped(text).replaceAll('"', '\\"')}"`,
      );
      return `${name}${suffix}{${shown.join(',')}} ${value}`;
    }),
  ];
  return `${lines.join('\n')}\n`;
}

function escaped(text: string): string {
  return text.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
}

export function flag(set: boolean): readonly Sample[] {
  return [{ value: set ? 1 : 0 }];
}

export function number(value: number | null): readonly Sample[] {
  return value === null ? [] : [{ value }];
}

/** The samples of a histogram, converted to seconds. */
export function times(histogram: Histogram, labels: Labels = {}): readonly Sample[] {
  let below = 0;
  const buckets = histogram.boundsMs.map((bound, at) => {
    below += histogram.counts[at] ?? 0;
    return { suffix: '_bucket', labels: { ...labels, le: String(bound / 1000) }, value: below };
  });
  return [
    ...buckets,
    { suffix: '_bucket', labels: { ...labels, le: '+Inf' }, value: histogram.count },
    { suffix: '_sum', labels, value: Number((histogram.sumMs / 1000).toFixed(6)) },
    { suffix: '_count', labels, value: histogram.count },
  ];
}
