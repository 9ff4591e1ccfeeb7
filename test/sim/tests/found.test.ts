/** Schedules that once ended in a violation, and whose fixes span several parts of the agent or lie in a check (docs/contributing/simulation.md). */
import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { Schedule } from '../schedule.ts';

const FOUND = new URL('../found/', import.meta.url);

const play = (name: string): ReturnType<typeof simulate> =>
  simulate(JSON.parse(readFileSync(new URL(name, FOUND), 'utf8')) as Schedule);

it.each(readdirSync(FOUND))('%s ends well', async (name) => {
  expect((await play(name)).violations).toEqual([]);
});

it.each([
  'key-gone-during-a-promotion.json',
  'unpromoted-heir-tries-again.json',
  'unpromoted-heir-is-restarted.json',
  'unpromoted-heir-crashes.json',
  'unpromoted-heir-and-a-pause.json',
])('a hand-over to a member that cannot be promoted loses nothing: %s', async (name) => {
  expect((await play(name)).lost).toBe(0);
});

// The checks take any start after a shutdown for a crash, which may lose writes.
it('a leader that alone has its end loses nothing when it is stopped again during its next start', async () => {
  expect((await play('second-stop-during-a-start.json')).lost).toBe(0);
});
