/** Looks of one agent, and what it remembers after them. */

import type { CycleObservation } from '../../src/core/memory/cycle.ts';
import { newMemory, remember } from '../../src/core/memory/memory.ts';
import type { Memory } from '../../src/core/model/memory.ts';
import type { JobState, PostgresFacts } from '../../src/core/model/model.ts';
import * as given from '../core/observations.ts';

export const look = (
  now: number,
  postgres: PostgresFacts,
  change: Partial<CycleObservation> = {},
): CycleObservation => ({
  now,
  name: 'n1',
  cluster: given.known(given.cluster()),
  postgres,
  lease: given.leaderLease({ deadline: now + 20_000 }),
  job: null,
  ended: null,
  ...change,
});
export const up = (pid: number): PostgresFacts =>
  given.running(given.primarySql(), {
    postmaster: { kind: 'alive', pid, startTicks: pid, adopted: false },
  });
export const down = given.stopped('in production');
export const after = (looks: readonly CycleObservation[]): Memory =>
  looks.reduce(remember, newMemory(0, { promotedHere: [], leaseId: null }));

export const ended = (kind: JobState['kind'], ok = true): JobState => given.ended(kind, ok);
