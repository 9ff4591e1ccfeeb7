/** Prometheus with the shipped configuration and rules. Only the targets and times differ. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseDocument } from 'yaml';
import { z } from 'zod';
import type { Lab, Node } from '../../support/lab/index.ts';
import { shipped } from './shipped.ts';

const Labels = z.record(z.string(), z.string());
const Vector = z.object({
  result: z.array(z.object({ metric: Labels, value: z.tuple([z.number(), z.string()]) })),
});
const Alerts = z.object({
  alerts: z.array(z.object({ state: z.string(), labels: Labels, annotations: Labels })),
});

export const instanceOf = (node: Node): string => `${node.address}:${node.restPort}`;

export async function startPrometheus(lab: Lab, nodes: readonly Node[]) {
  const cwd = lab.path('prometheus');
  const config = parseDocument(shipped('prometheus.yml'));
  // The interval is also the scrape timeout, so it leaves room for a loaded machine.
  config.setIn(['global', 'scrape_interval'], '2s');
  config.setIn(['global', 'evaluation_interval'], '500ms');
  config.setIn(['scrape_configs', 0, 'static_configs', 0, 'targets'], nodes.map(instanceOf));
  writeFileSync(join(cwd, 'prometheus.yml'), String(config));
  writeFileSync(join(cwd, 'alerts.yml'), shipped('alerts.yml').replace(/(for: \d+)m$/gm, '$1s'));
  const address = `127.0.0.1:${await lab.port()}`;
  await lab.spawn(
    [
      'prometheus',
      '--config.file=prometheus.yml',
      '--storage.tsdb.path=data',
      `--web.listen-address=${address}`,
    ],
    { name: 'prometheus', cwd },
  );

  async function get(path: string): Promise<unknown> {
    const response = await fetch(`http://${address}/api/v1/${path}`);
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return z.object({ data: z.unknown() }).parse(await response.json()).data;
  }
  return {
    /** Omits NaN, which Grafana does not draw. */
    async query(expr: string) {
      return Vector.parse(await get(`query?query=${encodeURIComponent(expr)}`))
        .result.map(({ metric, value }) => ({ labels: metric, value: Number(value[1]) }))
        .filter(({ value }) => Number.isFinite(value));
    },
    /** The summaries of the firing alerts of this name. */
    async firing(name: string) {
      return Alerts.parse(await get('alerts'))
        .alerts.filter(({ state, labels }) => state === 'firing' && labels.alertname === name)
        .map(({ annotations }) => annotations.summary);
    },
  };
}
