/** What every long backup operation is given, and how it runs programs. */
import { constants } from 'node:os';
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

/** The number of the system call prctl. */
const PRCTL: Readonly<Record<string, number>> = { x64: 157, arm64: 167 };

/**
 * Does what `setpriv --pdeathsig` does, which util-linux has only from 2.33 on (RHEL 8 has 2.32).
 * The fencing process needs Perl anyway. Arguments: prctl's number, the signal's number, the command.
 */
const PERL_SETPRIV = `my ($prctl, $signal) = splice @ARGV, 0, 2;
$prctl && syscall($prctl, 1, 0 + $signal) == 0 or die "cannot set the parent death signal; install util-linux 2.33 or later\\n";
exec { $ARGV[0] } @ARGV; print STDERR "setpriv: $!\\n"; exit 127`;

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
    : {
        file: 'perl',
        args: [
          '-e',
          PERL_SETPRIV,
          `${PRCTL[process.arch] ?? 0}`,
          `${constants.signals[`SIG${deathSignal}`]}`,
          file,
          ...args,
        ],
      };
  signal.throwIfAborted();
  // The caller's directory may be closed to this user, as after sudo.
  const result = await run({ clock, signal, cwd: '/', ...request, ...wrapper });
  signal.throwIfAborted();
  if (result.notStarted !== null)
    throw new Error(`cannot run ${wrapper.file}: ${result.notStarted}`);
  if (result.exitCode === 127 && /^setpriv:/m.test(result.stderr))
    throw new Error(`${file} is not installed, or is not on PATH`);
  return { ...result, what: file };
}
