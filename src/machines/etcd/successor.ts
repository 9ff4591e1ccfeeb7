/** Tries a follower before it gets etcd's leadership. On a sick machine, the leader would delay every write of the cluster. */
import type { Clock } from '../../base/clock.ts';

/** A write may take this long, plus the round trips that it needs. */
const SLOW_WRITE_MS = 150;
const ROUND_TRIPS = 4;
/** The verdict is that of the first so many trials that agree. */
const AGREEING = 3;

export interface Follower {
  /** A request that the member answers from its memory. */
  ping(): Promise<unknown>;
  tryWrite(): Promise<void>;
}

/** Whether writes through the follower are quick. They depend on its disk, its processor and its link. */
export async function writesQuickly(clock: Clock, follower: Follower): Promise<boolean> {
  const msOf = async (request: () => Promise<unknown>): Promise<number> => {
    const began = clock.now();
    await request();
    return clock.now() - began;
  };
  let [quick, slow, roundTripMs] = [0, 0, Infinity];
  try {
    while (quick < AGREEING && slow < AGREEING) {
      roundTripMs = Math.min(roundTripMs, await msOf(follower.ping));
      if ((await msOf(follower.tryWrite)) < SLOW_WRITE_MS + ROUND_TRIPS * roundTripMs) quick += 1;
      else slow += 1;
    }
  } catch {
    return false;
  }
  return quick === AGREEING;
}
