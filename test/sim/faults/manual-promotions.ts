/** A timeline that nobody was elected for, and two races with a member on it (field D44, D51). */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import { both, cut, type FaultTarget, type Undo } from './target.ts';

/** From its election to the fall of the winner, at the most, ms: some are promoted by then. */
const WINNER_MS = 200;

/**
 * A standby that has lost sight of its leader is promoted by hand, and its daemon stops it. The leader writes on and falls,
 * and so does whoever is elected next. Once in a run: the checks know of one such timeline.
 */
export function promoteByHand(target: FaultTarget, node: SimNode, fault: Fault): Undo | undefined {
  const { world, nodes } = target;
  const leader = target.leader();
  if (leader === null || leader === node || node.server.state !== 'standby') return undefined;
  if (node.server.stopping !== null || nodes.some(({ besideLeader }) => besideLeader))
    return undefined;
  const heal = cut(target, both(leader.name, node.name));
  node.adoptedUntil = Number.POSITIVE_INFINITY;
  node.besideLeader = true;
  node.promotedByHand = node.server.generation;
  node.server.promote();
  const fallen = [leader];
  let cancelNext: Undo = () => undefined;
  const cancel = world.scheduler.after(fault.forMs * 0.25, () => {
    world.scheduler.entered = true;
    leader.crash();
    cancelNext = target.trap('elected', fault.amount * WINNER_MS, (winner) => {
      fallen.push(winner);
      winner.crash();
    });
  });
  return () => {
    cancel();
    cancelNext();
    heal();
    for (const one of fallen) one.boot();
  };
}
