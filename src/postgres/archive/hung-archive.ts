/**
 * Ends an `archive_command` of PostgreSQL's archiver that makes no progress. The archiver waits for it without a limit,
 * and the WAL fills the disk meanwhile. Once the command is killed the archiver exits, and its successor repeats it.
 */
import { basename } from 'node:path';
import { type ProcessEntry, type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import { ProgressWatch } from '../../base/progress.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { openFiles, transferOf } from '../process/activity.ts';
import { Children } from '../process/children.ts';
import { commandHangs, patienceMs } from './commands.ts';

/** The longest interval between checks, each of which scans all processes. */
const POLL_MS = 5000;

/** The attempts to archive the oldest waiting file. */
interface Attempts {
  readonly file: string;
  checkAt: number;
  /** How many of them were ended. */
  ended: number;
  running: { readonly pid: number; readonly watch: ProgressWatch } | null;
  problem: string | null;
}

export class ArchiveCommandWatch {
  readonly #parts: Parts;
  #attempts: Attempts | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** A sentence that names the process, from the first stall of a file until it is archived. */
  get problems(): string[] {
    const problem = this.#attempts?.problem;
    return problem ? [problem] : [];
  }

  /** @param file the oldest one that waits for the archiver, if any */
  check(postmaster: ProcessIdentity | null, file: string | undefined): void {
    const { clock } = this.#parts;
    const checkAt = clock.now() + Math.min(POLL_MS, timeoutsOf(this.#parts).stallMs / 4);
    if (postmaster === null || file === undefined) this.#attempts = null;
    else if (this.#attempts?.file !== file)
      this.#attempts = { file, checkAt, ended: 0, running: null, problem: null };
    else if (clock.now() >= this.#attempts.checkAt) {
      this.#attempts.checkAt = checkAt;
      this.#checkCommand(postmaster, this.#attempts);
    }
  }

  #checkCommand(postmaster: ProcessIdentity, attempts: Attempts): void {
    const { clock, log } = this.#parts;
    const command = this.#command(postmaster);
    const [shell, innermost] = [command[0], command.at(-1)];
    if (shell === undefined || innermost === undefined) {
      attempts.problem = null;
      return;
    }
    if (attempts.running?.pid !== shell.pid) {
      const stallMs = patienceMs(this.#parts, attempts.ended);
      attempts.running = { pid: shell.pid, watch: new ProgressWatch(clock, { stallMs }) };
    }
    const { watch } = attempts.running;
    watch.note(transferOf(command));
    const stalled = watch.expired();
    if (stalled !== null || attempts.ended > 0)
      attempts.problem = commandHangs('archive_command', attempts.file, innermost.pid);
    if (stalled === null || writesInPlace(command, attempts.file)) return;
    // The shell is stopped first, so that it can neither start another program nor report a success.
    signalProcess(shell, 'SIGSTOP');
    for (const one of new Set([...this.#command(postmaster), shell])) signalProcess(one, 'SIGKILL');
    attempts.ended += 1;
    log(
      'warning',
      `archive_command ${stalled} on ${attempts.file}; ended process ${innermost.pid} (${innermost.command}), and PostgreSQL repeats the command`,
    );
  }

  /** Parents come before their children. */
  #command(postmaster: ProcessIdentity): readonly ProcessEntry[] {
    const children = Children.of(this.#parts, postmaster);
    return children?.below(children.ofKind('archiver')) ?? [];
  }
}

/**
 * The command has begun to write the archived file under its final name, as `cp` does. Ending it would leave half a
 * file, which the usual `test ! -f` then refuses to replace, even after the archive has recovered.
 */
function writesInPlace(command: readonly ProcessEntry[], file: string): boolean {
  const isArchived = (path: string): boolean =>
    basename(path).replace(/\.(?:gz|bz2|xz|zst|lz4)$/, '') === file;
  return command.some(({ pid }) =>
    openFiles(pid).some(({ name, isWritable }) => isWritable && isArchived(name)),
  );
}
