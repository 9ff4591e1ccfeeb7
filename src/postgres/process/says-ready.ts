/** What a server that starts says of itself in postmaster.pid, since PostgreSQL 10: no connection is needed for that. */
import { readFile } from 'node:fs/promises';
import { TimeoutError, within } from '../../base/clock.ts';
import type { Parts } from '../parts.ts';

/** From look to look, ms: clients may be waiting, and the file is in memory. */
const LOOK_MS = 5;
/** For the disk, ms: each look at one that hangs would keep a thread for ever. */
const DISK_MS = 1000;
const STATUS_LINE = 7;

/**
 * Waits until it says that it takes connections, and no longer than `ms`: then false, and when `signal` aborts.
 * True as well where the disk does not answer: there is nothing to wait for in that file any more.
 */
export async function untilSaysReady(
  { clock, places }: Pick<Parts, 'clock' | 'places'>,
  ms: number,
  signal: AbortSignal,
): Promise<boolean> {
  const until = clock.now() + ms;
  while (!signal.aborted && clock.now() < until) {
    await clock.wait(Math.min(LOOK_MS, until - clock.now()), signal);
    const reading = readFile(places.postmasterPid, 'latin1');
    const text = await within(clock, DISK_MS, 'postmaster.pid', reading).catch((error: unknown) =>
      error instanceof TimeoutError ? null : '',
    );
    if (text === null || /^(ready|standby)/.test(text.split('\n')[STATUS_LINE] ?? '')) return true;
  }
  return false;
}
