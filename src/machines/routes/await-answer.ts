/** Measures how long another program takes to answer, without the time in which this process did not run. */
import { setImmediate } from 'node:timers/promises';
import { clock } from '../../base/clock.ts';

const STEP_MS = 100;
/** On a busy machine every step ends late. Once an answer is this overdue, a step counts with its real length, up to this. */
const LONGEST_STEP_MS = 500;

export type Answer<T> =
  | { readonly kind: 'answered'; readonly value: T }
  | { readonly kind: 'failed'; readonly error: unknown }
  | { readonly kind: 'silent' };

/**
 * Waits in short steps, and counts a step only if the answer is still missing after the sockets have been read. A stall
 * of this process, however long, therefore counts as one step at most, and is never blamed on the other program.
 * @param onWaited is told of each step that counts
 */
export async function awaitAnswer<T>(
  work: Promise<T>,
  limitMs: number,
  onWaited?: (ms: number) => void,
): Promise<Answer<T>> {
  const settled = new AbortController();
  const answer = work
    .then(
      (value): Answer<T> => ({ kind: 'answered', value }),
      (error: unknown): Answer<T> => ({ kind: 'failed', error }),
    )
    .finally(() => settled.abort('settled'));
  for (let waitedMs = 0; waitedMs < limitMs;) {
    const began = clock.now();
    await clock.wait(STEP_MS, settled.signal);
    if (!settled.signal.aborted) await setImmediate();
    if (settled.signal.aborted) return await answer;
    const mostMs = waitedMs < LONGEST_STEP_MS ? STEP_MS : LONGEST_STEP_MS;
    const stepMs = Math.max(STEP_MS, Math.min(Math.round(clock.now() - began), mostMs));
    waitedMs += stepMs;
    onWaited?.(stepMs);
  }
  return { kind: 'silent' };
}
