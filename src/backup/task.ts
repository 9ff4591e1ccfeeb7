/** What every long backup operation is given, and how it runs programs. */
import type { Clock } from '../base/clock.ts';
import { type RunRequest, type RunResult, run } from '../postgres/exec/run.ts';
import type { Progress } from '../postgres/postgres.ts';

export interface Task {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly progress: Progress;
}

/**
 * Runs a program that the kernel stops when this process dies. An orphan would keep a lock or a port,
 * and go on beside the member that takes over its job.
 * @throws the reason of the task's signal, or Error if the program is not installed
 */
export async function runChild(
  { clock, signal }: Task,
  { file, args, ...request }: Omit<RunRequest, 'clock'>,
  deathSignal: 'TERM' | 'QUIT' = 'TERM',
): Promise<RunResult> {
  signal.throwIfAborted();
  const result = await run({
    clock,
    signal,
    // The caller's directory may be closed to this user, as after sudo.
    cwd: '/',
    ...request,
    file: 'setpriv',
    args: ['--pdeathsig', deathSignal, '--', file, ...args],
  });
  signal.throwIfAborted();
  if (result.notStarted !== null)
    throw new Error(`cannot run setpriv, which is part of util-linux: ${result.notStarted}`);
  if (result.exitCode === 127 && result.stderr.startsWith('setpriv:'))
    throw new Error(`${file} is not installed, or is not on PATH`);
  return { ...result, what: file };
}
