/** Bounded work whose failure is reported as a value. */
import { type Clock, within } from './clock.ts';
import { messageOf } from './errors.ts';

/** Never rejects. After `ms` the work itself goes on. */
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
