/** Runs work with a timeout, and returns a failure as a value. */
import { type Clock, within } from './clock.ts';
import { messageOf } from './errors.ts';

type Outcome<T> = { known: true; value: T } | { known: false; why: string };

/** Never rejects. For work that has a timeout of its own. */
export async function asKnown<T>(work: Promise<T>): Promise<Outcome<T>> {
  try {
    return { known: true, value: await work };
  } catch (error) {
    return { known: false, why: messageOf(error) };
  }
}

/** For work whose failure needs no report. Never rejects. */
export function succeeds(work: Promise<unknown>): Promise<boolean> {
  return work.then(
    () => true,
    () => false,
  );
}

/** Never rejects. A timeout does not cancel the work. */
export function attempt<T>(
  clock: Clock,
  ms: number,
  what: string,
  work: Promise<T>,
): Promise<Outcome<T>> {
  return asKnown(within(clock, ms, what, work));
}
