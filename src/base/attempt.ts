/** Runs work with a timeout, and returns a failure as a value. */
import { type Clock, within } from './clock.ts';
import { messageOf } from './errors.ts';

/** Never rejects. A timeout does not cancel the work. */
export async function attempt<T>(
  clock: Clock,
  ms: number,
  what: string,
  work: Promise<T>,
): Promise<{ known: true; value: T } | { known: false; why: string }> {
  try {
    return { known: true, value: await within(clock, ms, what, work) };
  } catch (error) {
    return { known: false, why: messageOf(error) };
  }
}
