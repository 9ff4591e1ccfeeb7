/** The monitoring files agree with each other, the runbook and docker-compose.yml. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { DASHBOARD, QUERIES, RULES, selectorsOf, shipped } from './shipped.ts';

it.each(RULES)('$alert has an entry in the manual, which leads to the same runbook', (rule) => {
  const entries = shipped('../../docs/guide/monitoring.md').split(/^### /m);
  const entry = entries.find((one) => one.startsWith(`${rule.alert}\n`)) ?? '';
  const link = /Runbook: \[.*?\]\((.*?)\)/.exec(entry)?.[1];
  expect(rule.annotations.runbook_url).toBe(
    join('docs/guide', link ?? `monitoring.md#${rule.alert.toLowerCase()}`),
  );
  const severity = rule.labels.severity.match(/critical|warning/g)?.join(' or ');
  const delay = rule.for === '0s' ? 'at once' : `after ${rule.for}`;
  expect(entry.toLowerCase()).toContain(`\n${severity}, ${delay}.`);
});

it('every query of the dashboard is limited to the selected cluster', () => {
  const selectors = QUERIES.flatMap(({ expr }) => selectorsOf(expr));
  expect(selectors.length).toBeGreaterThan(QUERIES.length);
  expect(selectors.filter((one) => !one.includes('cluster="$cluster"'))).toEqual([]);
});

it("the panels fill Grafana's 24 columns without gaps or overlaps", () => {
  const cells = DASHBOARD.panels.flatMap(({ gridPos: { x, y, w, h } }) =>
    Array.from({ length: w * h }, (_, at) => (y + Math.floor(at / w)) * 24 + x + (at % w)),
  );
  expect(cells.toSorted((a, b) => a - b)).toEqual([...cells.keys()]);
});

it('the Compose profile scrapes every node and mounts the provisioned dashboard', () => {
  const { services } = parse(shipped('../../docker-compose.yml'), { merge: true });
  const nodes = Object.keys(services).filter((name) => services[name].environment?.TENURE_SCOPE);
  const [{ targets }] = parse(shipped('prometheus.yml')).scrape_configs[0].static_configs;
  expect(targets).toEqual(nodes.map((name) => `${name}:8008`));
  const [{ options }] = parse(shipped('grafana/provisioning/dashboards/tenure.yml')).providers;
  expect(services.grafana.volumes).toContain(
    `./deploy/monitoring/grafana/dashboards:${options.path}:ro`,
  );
});
