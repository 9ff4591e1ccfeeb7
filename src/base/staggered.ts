/** Spreads work whose start takes processor time, such as TLS handshakes, so that the event loop is free in between. */
import { type Clock, within } from './clock.ts';

/**
 * Returns a function that begins each task when the previous one has ended, or has run for `stepMs`.
 * A task's own time limits therefore do not count the work of the others.
 */
export function staggered(
  clock: Clock,
  stepMs: number,
): <T>(task: () => T | Promise<T>) => Promise<T> {
  let turn: Promise<unknown> = Promise.resolve();
  return (task) => {
    const result = turn.then(task);
    turn = turn.then(() => within(clock, stepMs, 'the task', result)).catch(() => undefined);
    return result;
  };
}
