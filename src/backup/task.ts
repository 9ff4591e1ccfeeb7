/** What every long backup operation is given, and how it runs programs. */
import type { Clock } from '../base/clock.ts';
import { type RunRequest, type RunResult, run } from '../postgres/exec/run.ts';
import type { Progress } from '../postgres/postgres.ts';

export interface Task {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly progress: Progress;
  /** Receives what went wrong without failing the operation. */
  readonly warn?: (text: string) => void;
}

/**
 * For a setpriv without --pdeathsig (util-linux before 2.33, as in RHEL 8): a watcher signals the program
 * when its parent changes. It has its own session, so that its work does not count as the program's progress.
 * Arguments: the signal, then the command.
 */
const WATCHED = `( setsid sh -c 'while grep -qs "^PPid:.$2$" /proc/$1/status; do sleep 1; done; kill -s $3 $1' \\
  watcher $$ $PPID "$1" </dev/null >/dev/null 2>&1 & ); shift; exec "$@"`;

let hasDeathSignal: Promise<boolean> | undefined;

/**
 * Runs a program that is stopped when this process dies. An orphan would keep a lock or a port,
 * and go on beside the member that takes over its job.
 * @throws the reason of the task's signal, or Error if the program is not installed
 */
export async function runChild(
  { clock, signal }: Task,
  { file, args, ...request }: Omit<RunRequest, 'clock'>,
  deathSignal: 'TERM' | 'QUIT' = 'TERM',
): Promise<RunResult> {
  hasDeathSignal ??= run({
    clock,
    file: 'setpriv',
    args: ['--pdeathsig', 'TERM', 'true'],
    cwd: '/',
  }).then(({ exitCode }) => exitCode === 0);
  const wrapper = (await hasDeathSignal)
    ? { file: 'setpriv', args: ['--pdeathsig', deathSignal, '--', file, ...args] }
    : { file: '/bin/sh', args: ['-c', WATCHED, 'tenure', deathSignal, file, ...args] };
  signal.throwIfAborted();
  // The caller's directory may be closed to this user, as after sudo.
  const result = await run({ clock, signal, cwd: '/', ...request, ...wrapper });
  signal.throwIfAborted();
  if (result.notStarted !== null) throw new Error(`cannot run ${file}: ${result.notStarted}`);
  if (result.exitCode === 127 && /^(setpriv|tenure):/.test(result.stderr))
    throw new Error(`${file} is not installed, or is not on PATH`);
  return { ...result, what: file };
}
