/** A former primary knows in its next life that another member has taken its place, whatever etcd it asks then. */
import { expect, it } from 'vitest';
import type { CycleObservation } from '../../../src/core/memory/cycle.ts';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView, PostgresFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const { checkpointLsn } = given.control();
const leader = { name: 'n2', leaseId: '7', createRevision: 9, modRevision: 9 };

const look = (
  postgres: PostgresFacts,
  by: ClusterView['leader'],
  change = {},
): CycleObservation => ({
  ...{ now: 1, name: 'n1', postgres, job: null, ended: null },
  cluster: given.known(given.cluster({ leader: by })),
  lease: given.ownLease('n1'),
  ...change,
});
const remembered = (...looks: readonly CycleObservation[]): Memory['succeeded'] =>
  looks.reduce(remember, newMemory(0, { promotedHere: [], leaseId: null })).succeeded;

it('from the first look at the next leader until its data are a standby, or it leads itself', () => {
  const stopped = given.stopped('shut down');
  const succeeded = { name: 'n2', checkpointLsn };
  expect(remembered(look(stopped, null)), 'nobody has taken its place yet').toBeNull();
  expect(remembered(look(stopped, leader))).toEqual(succeeded);
  expect(remembered(look(stopped, leader), look(stopped, null))).toEqual(succeeded);
  const follows = given.stopped('shut down in recovery');
  expect(remembered(look(stopped, leader), look(follows, leader))).toBeNull();
  const leads = look(stopped, { ...leader, name: 'n1' }, { lease: given.leaderLease() });
  expect(remembered(look(stopped, leader), leads)).toBeNull();
});

it.each([
  ['is over before the other one is elected', 'shut down', 'n2', 1, 'n2'],
  ['was one of an earlier life', 'shut down', 'n2', -1, null],
  ['was followed by a crash', 'in production', 'n2', 1, null],
  ['was to nobody in particular', 'shut down', null, 1, null],
  ['in a pause names this member itself', 'shut down', 'n1', 1, null],
] as const)('a hand-over that %s: %s', (_what, state, candidate, beyond, expected) => {
  const handover = { leader: 'n1', floorLsn: checkpointLsn + beyond, candidate, modRevision: 9 };
  const cluster = given.leaderless({ handover: { ...handover, timeline: 1 } });
  const found = remembered(look(given.stopped(state), null, { cluster: given.known(cluster) }));
  expect(found?.name ?? null).toBe(expected);
});
