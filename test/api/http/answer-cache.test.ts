/** Answers are made once as long as nothing but the time has changed, and that by less than a millisecond. */
import { expect, it } from 'vitest';
import { AnswerCache } from '../../../src/api/http/answer-cache.ts';
import type { Snapshot } from '../../../src/status/status.ts';
import { raw, serve } from '../serving.ts';
import * as snapshots from '../snapshots.ts';

const counted = () => {
  let made = 0;
  return (): number => {
    made += 1;
    return made;
  };
};

it.each<{ change: Partial<Snapshot>; again: boolean }>([
  { change: {}, again: false },
  { change: { now: snapshots.NOW + 0.9 }, again: false },
  { change: { now: snapshots.NOW + 1 }, again: true },
  { change: { leaderDeadline: null }, again: true },
  { change: { paused: true }, again: true },
  { change: { postgres: null }, again: true },
  { change: { guard: { ...snapshots.primary().guard } }, again: false },
  { change: { guard: { ...snapshots.primary().guard, state: 'fired' } }, again: true },
])('after $change: made again: $again', ({ change, again }) => {
  const values = new AnswerCache<number>();
  const make = counted();
  const first = snapshots.primary();
  expect([values.get(first, 'a', make), values.get(first, 'b', make)]).toEqual([1, 2]);
  expect(values.get({ ...first, ...change }, 'a', make)).toBe(again ? 3 : 1);
});

it('keeps only so many', () => {
  const values = new AnswerCache<number>();
  const snapshot = snapshots.primary();
  for (let key = 0; key < 64; key += 1) values.get(snapshot, String(key), () => key);
  expect(values.get(snapshot, 'one more', () => 1)).toBe(1);
  expect(values.get(snapshot, 'one more', () => 2)).toBe(2);
  expect(values.get(snapshot, '0', () => 3)).toBe(0);
});

it('a server that ceases to lead between two requests of one moment is not called the primary', async () => {
  const api = await serve(snapshots.primary());
  const answers = [snapshots.primary(), snapshots.primary({ leaderDeadline: null })];
  api.snapshot = () => answers.shift() ?? snapshots.primary({ leaderDeadline: null });
  const request = 'GET /primary HTTP/1.0\r\n\r\n';
  expect(await raw(api.port, request)).toMatch(/^HTTP\/1.1 200/);
  expect(await raw(api.port, request)).toMatch(/^HTTP\/1.1 503/);
});
