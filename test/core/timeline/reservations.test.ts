/** Which number a promotion reserves (rule S6). */
import { expect, it } from 'vitest';
import { nextTimeline } from '../../../src/core/timeline/reservations.ts';
import * as given from '../observations.ts';

const emptied = { initialize: { kind: 'absent' }, history: null, timelines: null } as const;

it('is the next one that nobody has', () => {
  expect(nextTimeline(given.leaderless(), 1)).toBe(2);
  const members = [given.member('n2'), given.member('n3', { timeline: 4 })];
  expect(nextTimeline(given.leaderless({ members }), 1)).toBe(5);
});

it('leaves room in a store that was emptied: a member that is down may be on the next one', () => {
  expect(nextTimeline(given.leaderless(emptied), 2)).toBeGreaterThan(5);
});

it('also once a member has restored /initialize there, so as to take part in the race', () => {
  const status = { ...given.leaderless().status, optime: null };
  const restored = given.leaderless({ history: null, timelines: null, status });
  expect(restored.initialize.kind).toBe('initialized');
  expect(nextTimeline(restored, 2)).toBeGreaterThan(5);
});

it('does not where Patroni led, which makes no claims', () => {
  expect(nextTimeline(given.leaderless({ timelines: null }), 2)).toBe(3);
});

it('is above those that others are on, or have seen taken, though the store knows of none', () => {
  const there = given.peer('n3', 5000, { timeline: 4 });
  expect(nextTimeline(given.leaderless(), 1, [there])).toBe(5);
  const told = { ...given.silent('n2'), told: { claimed: 6 } };
  expect(nextTimeline(given.leaderless(), 1, [there, told])).toBe(7);
});
