/** Which number a promotion reserves (rule S6). */
import { expect, it } from 'vitest';
import { nextTimeline } from '../../../src/core/timeline/reservations.ts';
import * as given from '../observations.ts';

const emptied = { initialize: { kind: 'absent' }, history: null, timelines: null } as const;

it('reserves the next unused timeline', () => {
  expect(nextTimeline(given.leaderless(), 1)).toBe(2);
  const members = [given.member('n2'), given.member('n3', { timeline: 4 })];
  expect(nextTimeline(given.leaderless({ members }), 1)).toBe(5);
});

it('skips numbers in an emptied etcd, because a member that is down may be on the next one', () => {
  expect(nextTimeline(given.leaderless(emptied), 2)).toBeGreaterThan(5);
});

it('also skips numbers after a standby has restored /initialize', () => {
  const status = { ...given.leaderless().status, optime: null };
  const restored = given.leaderless({ history: null, timelines: null, status });
  expect(restored.initialize.kind).toBe('initialized');
  expect(nextTimeline(restored, 2)).toBeGreaterThan(5);
});

it('skips none after a Patroni leader, which makes no reservations', () => {
  expect(nextTimeline(given.leaderless({ timelines: null }), 2)).toBe(3);
});

it('reserves above timelines that peers are on or saw reserved, even if etcd has no record of them', () => {
  const there = given.peer('n3', 5000, { timeline: 4 });
  expect(nextTimeline(given.leaderless(), 1, [there])).toBe(5);
  const told = { ...given.silent('n2'), told: { claimed: 6 } };
  expect(nextTimeline(given.leaderless(), 1, [there, told])).toBe(7);
});
