/** Two daemons of one name (field D3): the second must not lead while the first may still write. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { ClusterView } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

/** A running primary that has no time left; the leader key has our name, on a lease with `leftMs` left. */
const found = (leftMs: number, memory: Partial<Memory>, cluster: Partial<ClusterView> = {}) =>
  decide(
    given.leader({
      lease: given.ownLease('new', { deadline: given.NOW - 1 }),
      memory: given.memory(memory),
      cluster: given.known(given.cluster(cluster)),
      vanishedLeaseMs: given.known(leftMs),
    }),
  ).rule;

it('a lease that a Tenure daemon won is left to expire', () => {
  const elected = { name: 'n1', leaseId: 'lease-n1', modRevision: 5 };
  expect(found(1000, {}, { elected })).toBe('lead.foreign-lease');
  expect(found(1000, {}, { elected: { ...elected, leaseId: 'before' } })).toBe('lead.take-over');
});

it('after a reboot, the recorded lease may belong to the machine that this one was copied from', () => {
  const formerLeaseIds = ['lease-n1'];
  expect(found(16_000, { formerLeaseIds })).toBe('lead.take-over');
  expect(found(16_000, { formerLeaseIds, rebooted: true })).toBe('lead.foreign-lease');
  expect(found(10_001, { formerLeaseIds, rebooted: true })).toBe('lead.take-over');
});
