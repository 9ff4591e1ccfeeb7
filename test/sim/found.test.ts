/** Schedules that once ended in a violation, and whose fixes span several parts of the agent or lie in a check (docs/simulation.md). */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { simulate } from './batch.ts';
import type { Schedule } from './schedule.ts';

const FOUND = new URL('./found/', import.meta.url);

it.each(readdirSync(FOUND))('%s ends well', async (name) => {
  const schedule = JSON.parse(readFileSync(new URL(name, FOUND), 'utf8')) as Schedule;
  expect((await simulate(schedule)).violations).toEqual([]);
});
