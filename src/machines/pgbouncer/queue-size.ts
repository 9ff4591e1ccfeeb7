/**
 * Decides how many server connections pass this machine's login queue (haproxy/login-queue.ts). Pure.
 *
 * The limits of the entries keep the budget, except that each entry can open one connection at any time. The queue covers
 * that exception. It admits somewhat more than the budget, so that it holds a login back only if the server is in danger.
 */
import { machineShares } from './machine-shares.ts';
import { allotmentsOf, type Sizes, type SizingFacts, takenBy } from './pool-sizes.ts';
import { connectedIn, sum } from './usage.ts';

export interface QueueSize {
  readonly connections: number;
  /** The pools have more connections than that, or are opening them. */
  readonly isFull: boolean;
  /** More entries have work than the budget has connections, so no limits can serve them all at once. */
  readonly isCrowded: boolean;
}

/** @param ceiling what all machines' queues may admit together */
export function queueSize(facts: SizingFacts, sizes: Sizes, ceiling: number): QueueSize {
  const { own, budget, poolers } = facts;
  const all = allotmentsOf(facts);
  const busy = all.filter(({ claims }) => claims.some(({ demand }) => demand > 0));
  const isCrowded = busy.length > budget;
  const claims = poolers.map(({ machine }) => {
    const entries = all.filter((one) => one.machine === machine);
    const next = (name: string) => (machine === own ? sizes.databases.get(name)?.limit : undefined);
    return {
      machine,
      demand: sum(entries.map((one) => takenBy(one, next(one.entry.name)))),
      held: sum(entries.flatMap(({ pools }) => pools.map(connectedIn))),
    };
  });
  // A crowd lasts, and must leave the direct clients their part.
  const connections = machineShares(isCrowded ? budget : ceiling, claims, own).get(own) ?? 1;
  const pools = all.flatMap((one) => (one.machine === own ? one.pools : []));
  // The daemon's probe may have one place too.
  const wanted =
    sum(pools.map(({ servers }) => servers)) + Number(pools.some((one) => one.isLoggingIn));
  return { connections, isFull: wanted > connections, isCrowded };
}
