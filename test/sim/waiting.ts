/** A wait for a condition that gives no event, as the real hands have them. */
import type { Clock } from '../../src/base/clock.ts';

/** What has taken long is noticed a little later: by this share of it, and no more than so many ms. */
const [LATER, MOST_MS] = [1 / 8, 250];

/** Looks ever more seldom, first after `stepMs`. True: it still holds after `ms`. */
export async function stillAfter(
  clock: Clock,
  stepMs: number,
  ms: number,
  holds: () => boolean,
): Promise<boolean> {
  const began = clock.now();
  while (holds()) {
    const passed = clock.now() - began;
    if (passed >= ms) return true;
    const pause = Math.max(stepMs, Math.min(passed * LATER, MOST_MS));
    await clock.wait(Math.max(1, Math.min(pause, ms - passed)));
  }
  return false;
}
