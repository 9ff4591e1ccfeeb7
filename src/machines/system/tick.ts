/** One timer for the frequent checks of tenure-machine, because a wake-up costs more than a check. */
import { clock } from '../../base/clock.ts';

export const TICK_MS = 1000;

let tick: Promise<void> | null = null;

/** Resolves within `count` times `TICK_MS`. */
export async function nextTick(count = 1): Promise<void> {
  for (let passed = 0; passed < count; passed++) {
    tick ??= clock.wait(TICK_MS).then(() => {
      tick = null;
    });
    await tick;
  }
}
