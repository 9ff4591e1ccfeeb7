/** Tells whether this process got too little processor time to trust a timeout. */
import type { Clock } from '../../base/clock.ts';

const TICK_MS = 50;
/** Timers that are less late are normal. */
const LATE_MS = 50;
/** In all. It is the shortest time that a check calls slow. */
const OVERLOADED_MS = 250;
/** A collection that waits for a slow server takes long, and ordinary delays add up meanwhile. They do not explain that wait. */
const OVERLOADED_SHARE = 0.1;

/** @returns a function that ends the measurement and gives its result */
export function watchOverload(clock: Clock): () => boolean {
  const startedAt = clock.now();
  let lostMs = 0;
  let dueAt = clock.now() + TICK_MS;
  const count = (): void => {
    lostMs += Math.max(0, clock.now() - dueAt - LATE_MS);
  };
  const tick = (): void => {
    count();
    dueAt = clock.now() + TICK_MS;
    cancel = clock.after(TICK_MS, tick);
  };
  let cancel = clock.after(TICK_MS, tick);
  return () => {
    cancel();
    count();
    return lostMs >= Math.max(OVERLOADED_MS, OVERLOADED_SHARE * (clock.now() - startedAt));
  };
}
