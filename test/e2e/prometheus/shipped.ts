/** The files in deploy/monitoring. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parse } from 'yaml';
import { z } from 'zod';

export const MONITORING = resolve(import.meta.dirname, '../../../deploy/monitoring');
export const shipped = (file: string): string => readFileSync(join(MONITORING, file), 'utf8');

const Rule = z.object({
  alert: z.string(),
  expr: z.string(),
  for: z.string().default('0s'),
  labels: z.object({ severity: z.string() }),
  annotations: z.object({ runbook_url: z.string() }),
});

export const RULES = z
  .object({ groups: z.array(z.object({ rules: z.array(Rule).min(1) })).min(1) })
  .parse(parse(shipped('alerts.yml')))
  .groups.flatMap(({ rules }) => rules);

const Panel = z.object({
  title: z.string(),
  gridPos: z.object({ x: z.number(), y: z.number(), w: z.number(), h: z.number() }),
  targets: z.array(z.object({ expr: z.string(), legendFormat: z.string() })).default([]),
  // A collapsed row would hide its panels' queries from the tests.
  panels: z.tuple([]).optional(),
});

export const DASHBOARD = z
  .object({
    panels: z.array(Panel).min(1),
    templating: z.object({ list: z.array(z.object({ name: z.string(), query: z.string() })) }),
  })
  .parse(JSON.parse(shipped('grafana/dashboards/tenure.json')));

export const QUERIES = DASHBOARD.panels.flatMap(({ title, targets }) =>
  targets.map((target) => ({ title, ...target })),
);

/** The series that a PromQL expression selects, such as `up{job="tenure"}`. */
export const selectorsOf = (expr: string): string[] => expr.match(/\w+\{[^}]*\}/g) ?? [];
