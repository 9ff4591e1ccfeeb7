/** An address in the list that leads to another cluster of etcd, where nobody else of this one looks. */
import { expect, test } from 'vitest';
import { Histories } from '../../../src/store/reset/histories.ts';
import { ManualClock } from '../manual-clock.ts';

const OPTIONS = { timeoutMs: 1000, forgetAfterMs: 40_000 };
const OURS = { clusterId: '1', revision: 10, raftTerm: 7 };
const OTHER = { clusterId: '2', revision: 90, raftTerm: 9 };

function scene(endpoints: number) {
  const clock = new ManualClock();
  const histories = new Histories(clock, endpoints);
  const isTaken = (found: typeof OURS, endpoint: number): boolean =>
    !histories.isStranger(endpoint, found, OPTIONS) &&
    histories.refusal(found, 'read', OPTIONS) === null;
  return { clock, isTaken };
}

test('it is passed over, also where ours does not answer for a moment', () => {
  const { clock, isTaken } = scene(3);
  expect(isTaken(OURS, 0)).toBe(true);
  for (let time = 0; time < 5; time += 1) {
    clock.advance(30_000);
    expect(isTaken(OTHER, 2)).toBe(false);
    expect(isTaken(OURS, 1)).toBe(true);
  }
});

test('an etcd that was replaced is another one for most of them, at once', () => {
  const { isTaken } = scene(3);
  expect(isTaken(OURS, 0)).toBe(true);
  expect(isTaken(OTHER, 2)).toBe(false);
  expect(isTaken(OTHER, 1)).toBe(true);
  expect(isTaken(OTHER, 0)).toBe(true);
  expect(isTaken(OURS, 0)).toBe(false);
});

test('where only one is left of it, once no lease of the former one can be alive', () => {
  const { clock, isTaken } = scene(3);
  expect(isTaken(OURS, 0)).toBe(true);
  clock.advance(40_000);
  expect(isTaken(OTHER, 2)).toBe(false);
  clock.advance(1);
  expect(isTaken(OTHER, 2)).toBe(true);
});

test('a single address leads where it leads', () => {
  const { isTaken } = scene(1);
  expect(isTaken(OURS, 0)).toBe(true);
  expect(isTaken(OTHER, 0)).toBe(true);
});

test('one that is remembered from an earlier life counts as if it had just answered', () => {
  const clock = new ManualClock();
  const histories = new Histories(clock, 3);
  histories.recall(OURS.clusterId);
  clock.advance(40_000);
  expect(histories.isStranger(0, OTHER, OPTIONS)).toBe(true);
  histories.recall(OTHER.clusterId);
  expect(histories.isStranger(0, OTHER, OPTIONS)).toBe(true);
  clock.advance(1);
  expect(histories.isStranger(0, OTHER, OPTIONS)).toBe(false);
});
