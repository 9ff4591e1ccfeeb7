/** Metrics that are read from a status at each scrape. prom-client writes their text. */
import { Counter, Gauge, Registry } from 'prom-client';

export type Labels = Readonly<Record<string, string>>;

export interface Sample {
  readonly labels?: Labels;
  readonly value: number;
}

export interface Metric<From> {
  readonly name: string;
  readonly type: 'gauge' | 'counter';
  readonly help: string;
  /** An unknown value has no samples, and its metric is omitted (rule S4). */
  readonly samples: (from: From) => readonly Sample[];
}

/** @param common the first labels of every sample */
export function exposition<From>(
  metrics: readonly Metric<From>[],
  from: From,
  common: Labels,
): Promise<string> {
  const registry = new Registry();
  for (const { name, type, help, samples } of metrics) {
    const found = samples(from).map(
      ({ labels, value }) => [{ ...common, ...labels }, value] as const,
    );
    if (found.length === 0) continue;
    const labelNames = [...new Set(found.flatMap(([labels]) => Object.keys(labels)))];
    const options = { name, help, labelNames, registers: [registry] };
    const metric = type === 'gauge' ? new Gauge(options) : new Counter(options);
    for (const [labels, value] of found)
      if (metric instanceof Gauge) metric.set(labels, value);
      else metric.inc(labels, value);
  }
  return registry.metrics();
}

export function flag(set: boolean): readonly Sample[] {
  return [{ value: set ? 1 : 0 }];
}

export function number(value: number | null): readonly Sample[] {
  return value === null ? [] : [{ value }];
}
