/** A bounded wait for the effect of one request. A procedure of several steps uses maintenance/step-loop.ts. */
import type { Clock } from '../base/clock.ts';

interface PollTimes {
  readonly everyMs: number;
  /** How long the wait may last without progress. */
  readonly limitMs: number;
  /** Also wait before the first read. */
  readonly waitFirst?: boolean;
}

/**
 * @param read may call `onProgress` to restart the limit
 * @returns the first value that `isDone` accepts, or the last one when the time is up
 */
export async function pollUntil<T>(
  clock: Clock,
  { everyMs, limitMs, waitFirst }: PollTimes,
  read: (onProgress: () => void) => Promise<T>,
  isDone: (value: T) => boolean,
): Promise<T> {
  let deadline = clock.now() + limitMs;
  const onProgress = (): void => {
    deadline = clock.now() + limitMs;
  };
  if (waitFirst) await clock.wait(everyMs);
  for (;;) {
    const value = await read(onProgress);
    if (isDone(value) || clock.now() >= deadline) return value;
    await clock.wait(everyMs);
  }
}
