/** The store works, but what one node hears from it is behind. */

import type { SimNode } from '../node.ts';
import type { Fault } from '../schedule.ts';
import type { FaultTarget, Undo } from './target.ts';

/** Writes. */
const MOST_BEHIND = 8;

/**
 * Half of the node's reads of the cluster are answered as serializable ones, by a member that is some writes behind.
 * The agent asks for none of these; a proxy with a cache gives them all the same.
 */
export function staleReads({ world }: FaultTarget, { name }: SimNode, { amount }: Fault): Undo {
  world.weather.behind.set(name, 1 + Math.floor(amount * MOST_BEHIND));
  return () => world.weather.behind.delete(name);
}

/** The node's watch falls behind without a sign, and what it has yet to tell is compacted: it never hears of that. */
export function compactUnderWatch({ world }: FaultTarget, { name }: SimNode): Undo {
  world.weather.unwatched.add(name);
  return () => {
    world.weather.unwatched.delete(name);
    world.store.breakWatches('watch: compacted');
  };
}
