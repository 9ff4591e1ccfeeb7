/** A bounded wait for the effect of one request. A procedure of several steps uses maintenance/step-loop.ts. */
import type { Clock } from '../base/clock.ts';

/** @returns the first value that `isDone` accepts, or the last one when the time is up */
export async function pollUntil<T>(
  clock: Clock,
  { everyMs, limitMs }: { readonly everyMs: number; readonly limitMs: number },
  read: () => Promise<T>,
  isDone: (value: T) => boolean,
): Promise<T> {
  const deadline = clock.now() + limitMs;
  for (;;) {
    const value = await read();
    if (isDone(value) || clock.now() >= deadline) return value;
    await clock.wait(everyMs);
  }
}
