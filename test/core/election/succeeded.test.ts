/** A former primary remembers across restarts that another member replaced it, whichever etcd it then reads. */
import { expect, it } from 'vitest';
import type { CycleObservation } from '../../../src/core/memory/cycle.ts';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, PostgresFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const { checkpointLsn } = given.control();
const leader = { name: 'n2', leaseId: '7', createRevision: 9, modRevision: 9 };

const cycle = (
  postgres: PostgresFacts,
  by: ClusterView['leader'],
  change = {},
): CycleObservation => ({
  ...{ now: 1, name: 'n1', postgres, job: null, ended: null },
  cluster: given.known(given.cluster({ leader: by })),
  lease: given.ownLease('n1'),
  ...change,
});
const remembered = (...cycles: readonly CycleObservation[]): Memory['succeeded'] =>
  cycles.reduce(remember, newMemory(0, { promotedHere: [], leaseId: null })).succeeded;

it('from when it first sees the next leader until it is a standby or leads again', () => {
  const stopped = given.stopped('shut down');
  const succeeded = { name: 'n2', checkpointLsn };
  expect(remembered(cycle(stopped, null)), 'nobody has taken its place yet').toBeNull();
  expect(remembered(cycle(stopped, leader))).toEqual(succeeded);
  expect(remembered(cycle(stopped, leader), cycle(stopped, null))).toEqual(succeeded);
  const follows = given.stopped('shut down in recovery');
  expect(remembered(cycle(stopped, leader), cycle(follows, leader))).toBeNull();
  const leads = cycle(stopped, { ...leader, name: 'n1' }, { lease: given.leaderLease() });
  expect(remembered(cycle(stopped, leader), leads)).toBeNull();
});

it.each([
  ['is over before the other one is elected', 'shut down', 'n2', 1, 'n2'],
  ['was one of a previous run', 'shut down', 'n2', -1, null],
  ['was followed by a crash', 'in production', 'n2', 1, null],
  ['was to nobody in particular', 'shut down', null, 1, null],
  ['in a pause names this member itself', 'shut down', 'n1', 1, null],
] as const)('a switchover that %s: %s', (_what, state, candidate, beyond, expected) => {
  const handover = { leader: 'n1', floorLsn: checkpointLsn + beyond, candidate, modRevision: 9 };
  const cluster = given.leaderless({ handover: { ...handover, timeline: 1 } });
  const found = remembered(cycle(given.stopped(state), null, { cluster: given.known(cluster) }));
  expect(found?.name ?? null).toBe(expected);
});
