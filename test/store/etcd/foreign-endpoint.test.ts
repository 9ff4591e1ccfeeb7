/** A configured endpoint belongs to a different etcd cluster than the one that the other members use. */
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
    !histories.isForeignEndpoint(endpoint, found, OPTIONS) &&
    histories.refusal(found, 'read', OPTIONS) === null;
  return { clock, isTaken };
}

test('a foreign endpoint is skipped, even while the expected cluster is briefly down', () => {
  const { clock, isTaken } = scene(3);
  expect(isTaken(OURS, 0)).toBe(true);
  for (let time = 0; time < 5; time += 1) {
    clock.advance(30_000);
    expect(isTaken(OTHER, 2)).toBe(false);
    expect(isTaken(OURS, 1)).toBe(true);
  }
});

test('a new etcd cluster is accepted immediately if most endpoints report it', () => {
  const { isTaken } = scene(3);
  expect(isTaken(OURS, 0)).toBe(true);
  expect(isTaken(OTHER, 2)).toBe(false);
  expect(isTaken(OTHER, 1)).toBe(true);
  expect(isTaken(OTHER, 0)).toBe(true);
  expect(isTaken(OURS, 0)).toBe(false);
});

test('a new cluster on a single endpoint is accepted after the old leases have expired', () => {
  const { clock, isTaken } = scene(3);
  expect(isTaken(OURS, 0)).toBe(true);
  clock.advance(40_000);
  expect(isTaken(OTHER, 2)).toBe(false);
  clock.advance(1);
  expect(isTaken(OTHER, 2)).toBe(true);
});

test('a change of cluster is accepted if there is only one endpoint', () => {
  const { isTaken } = scene(1);
  expect(isTaken(OURS, 0)).toBe(true);
  expect(isTaken(OTHER, 0)).toBe(true);
});

test('the cluster saved by the previous run counts as if it had just responded', () => {
  const clock = new ManualClock();
  const histories = new Histories(clock, 3);
  histories.recall(OURS.clusterId);
  clock.advance(40_000);
  expect(histories.isForeignEndpoint(0, OTHER, OPTIONS)).toBe(true);
  histories.recall(OTHER.clusterId);
  expect(histories.isForeignEndpoint(0, OTHER, OPTIONS)).toBe(true);
  clock.advance(1);
  expect(histories.isForeignEndpoint(0, OTHER, OPTIONS)).toBe(false);
});
