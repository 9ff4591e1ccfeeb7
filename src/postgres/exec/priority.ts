/** Keeps busy backends and tools from starving the daemon where it may not raise its own priority, as in a container. */
import { getPriority, setPriority } from 'node:os';
import { orElse } from '../../base/errors.ts';

const MOST_NICE = 19;

/** Adds PG_NICE to the niceness of a process that the daemon has started. Its children inherit the value. */
export function lowerPriority(pid: number, increment = Number(process.env.PG_NICE)): void {
  if (!(increment > 0)) return;
  // The process may have exited.
  orElse(() => setPriority(pid, Math.min(MOST_NICE, getPriority() + increment)), undefined);
}
