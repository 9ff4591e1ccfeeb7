/** Divides a number of connections among pools, in equal parts up to what each needs. Pure. */
import { sum } from './usage.ts';

/**
 * While there is room, even a pool that needs fewer connections gets this many, so that a small burst causes no reload.
 */
const USUAL_SIZE = 10;

/** A pool with recent demand, or an entry that has no such pool. */
export interface Claim {
  /** The pools of one entry share its `pool_size`, so they can only grow together. */
  readonly group: unknown;
  /** The largest size that `tenure.pools` or pgbouncer.ini allows. */
  readonly most: number;
  /** The database or the role has a size of its own, and is served first. */
  readonly hasOwnSize: boolean;
  readonly demand: number;
  /** The connections that it cannot give up, because they belong to sessions. */
  readonly held: number;
  /**
   * What the claim gets while it has no demand: enough to keep an idle connection open, room for a burst, or nothing.
   */
  readonly idle: 'connections' | 'room' | 'nothing';
}

export interface Share {
  /** The `pool_size` that it needs. */
  size: number;
  /** The connections that it takes of the total: its size, or more if its sessions hold more. */
  connections: number;
}

interface Stage {
  readonly wanted: (claim: Claim) => number;
  /** The part of the remaining connections that the stage may give away. */
  readonly part?: number;
}

/** The connections are handed out in these stages. A stage gets only what the earlier ones have left. */
const STAGES: readonly Stage[] = [
  // The present demand, first of the pools that have a size of their own, and then of all pools.
  { wanted: ({ hasOwnSize, demand }) => (hasOwnSize ? demand : 0) },
  { wanted: ({ demand }) => demand },
  // Room for the busy pools to grow.
  { wanted: ({ demand }) => (demand > 0 ? Math.max(2 * demand, USUAL_SIZE) : 0) },
  // One connection for each entry that is idle but still has open connections.
  { wanted: ({ idle }) => (idle === 'connections' ? 1 : 0) },
  // The full size of the pools that have one of their own.
  { wanted: ({ hasOwnSize, most, idle }) => (hasOwnSize && idle !== 'nothing' ? most : 0) },
  // Room for a burst in the remaining pools. Half of what is left stays free, so that a pool can grow before another
  // has shrunk.
  { wanted: ({ idle }) => (idle === 'nothing' ? 0 : USUAL_SIZE), part: 1 / 2 },
];

/** A pool with demand gets one connection, even if `total` is too small for that. */
export function fairShares<T extends Claim>(claims: readonly T[], total: number): (T & Share)[] {
  const shares = claims.map((claim) => {
    const size = Math.min(1, claim.demand);
    return { ...claim, size, connections: Math.max(size, claim.held) };
  });
  for (const { wanted, part = 1 } of STAGES) {
    const left = total - sum(shares.map(({ connections }) => connections));
    grow(shares, (claim) => Math.min(claim.most, wanted(claim)), Math.floor(left * part));
  }
  return shares;
}

/** Enlarges the pools in step, for as long as the connections last. */
function grow(
  shares: readonly (Claim & Share)[],
  wanted: (claim: Claim) => number,
  connections: number,
): void {
  let left = connections;
  const wanting = shares.filter((one) => one.size < wanted(one));
  const groups = new Set(Map.groupBy(wanting, ({ group }) => group).values());
  for (let level = 1; groups.size > 0; level++)
    for (const group of groups) {
      const open = group.filter((one) => level <= wanted(one));
      const growing = open.filter(({ size }) => size < level);
      const cost = growing.filter((one) => one.connections < level).length;
      if (open.length === 0 || cost > Math.max(0, left)) {
        groups.delete(group);
        continue;
      }
      for (const one of growing) {
        one.size = level;
        one.connections = Math.max(level, one.connections);
      }
      left -= cost;
    }
}
