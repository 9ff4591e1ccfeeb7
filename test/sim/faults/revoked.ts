/**
 * The member that leads etcd stands still for longer than leases live, and revokes them when it goes on, though their
 * holders have renewed them with its successor meanwhile (etcd issue 15247, up to 3.4.28 and 3.5.10).
 */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import type { FaultTarget, Undo } from './target.ts';

/** Each is revoked by a proposal of its own, ms. */
const WITHIN_MS = 30;

export function revokeLeases({ world, revoke }: FaultTarget, _node: SimNode, fault: Fault): Undo {
  const { store, scheduler } = world;
  store.changeLeader();
  store.breakWatches('watch: the store has a new leader');
  // It knows nothing of those that were granted without it.
  const known = [...store.save().leases.keys()];
  return () => {
    const chance = world.random(`revoked ${fault.at}`);
    for (const leaseId of known) {
      scheduler.after(chance.between(0, WITHIN_MS), () => {
        scheduler.entered = true;
        revoke(leaseId);
      });
    }
  };
}
