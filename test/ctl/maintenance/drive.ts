import { setImmediate } from 'node:timers/promises';
import type { Scene } from '../scene.ts';

/** Advances the scene's clock until `work` ends or `until` holds. Resolves with `ok` or the error's message. */
export async function drive(scene: Scene, work: Promise<unknown>, until = () => false) {
  const result: { outcome?: string } = {};
  work.then(
    () => Object.assign(result, { outcome: 'ok' }),
    (error: Error) => Object.assign(result, { outcome: error.message }),
  );
  for (;;) {
    await setImmediate();
    if (result.outcome !== undefined || until()) return result.outcome;
    scene.clock.advance(250);
  }
}
