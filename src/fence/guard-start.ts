/** Starts a guard process, or finds those that a previous run of the daemon left. */

import { readlinkSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { packageFile } from '../base/assets.ts';
import { type Clock, within } from '../base/clock.ts';
import { messageOf, orElse } from '../base/errors.ts';
import {
  allProcesses,
  directoryKey,
  identify,
  type ProcessIdentity,
  processArguments,
  workingDirectory,
} from '../base/proc.ts';
import { GuardError } from './guard.ts';

const PROGRAM = 'tenure-guard';
/** Timeout for perl to start and take the lock from a killed guard. A busy machine needs seconds. */
const START_MS = 15_000;
/** How many characters of the guard's standard error are kept. */
const MAX_ERROR_LENGTH = 500;

/** The PostgreSQL instance that a guard fences. */
export interface GuardTarget {
  readonly dataDir: string;
  /** The guard's working directory, which holds its lock file. It must exist, outside `dataDir`. */
  readonly stateDir: string;
  /** Names of the server's executable. */
  readonly commands: readonly string[];
}

export function lockFile({ stateDir }: GuardTarget): string {
  return join(stateDir, 'guard.lock');
}

/** @throws GuardError */
function program(): string {
  const file = packageFile(`bin/${PROGRAM}`);
  if (file === null) throw new GuardError(`bin/${PROGRAM} is missing; reinstall Tenure`);
  return file;
}

/** Returns the mount namespace of a process, or null if it has exited or belongs to another user. */
function mountNamespaceOf(process: string): string | null {
  return orElse(() => readlinkSync(`/proc/${process}/ns/mnt`), null);
}

/**
 * Finds the running guards of this data directory. Another container may use the same paths, so a guard
 * must share this mount namespace or run in this state directory. The second test is needed because a
 * service may get a new mount namespace at each start.
 */
export function findGuards({ dataDir, stateDir }: GuardTarget): ProcessIdentity[] {
  const here = directoryKey(stateDir);
  return allProcesses()
    .filter(({ command }) => command === 'perl')
    .filter(({ pid }) => {
      const [, program, , guarded] = processArguments(pid);
      return program?.endsWith(`/${PROGRAM}`) === true && guarded === dataDir;
    })
    .filter(
      ({ pid }) =>
        workingDirectory(pid) === here || mountNamespaceOf(`${pid}`) === mountNamespaceOf('self'),
    )
    .map(({ pid, startTicks }) => ({ pid, startTicks }));
}

/**
 * Starts a guard that outlives the daemon, and waits until it accepts commands.
 * @throws GuardError
 */
export async function startGuard(target: GuardTarget, clock: Clock): Promise<ProcessIdentity> {
  const lock = lockFile(target);
  const child = execa('perl', [program(), lock, target.dataDir, ...target.commands], {
    // In its own session, the guard gets no signals meant for the daemon's process group or terminal.
    detached: true,
    cleanup: false,
    stdin: 'ignore',
    stdout: 'pipe',
    stderr: 'pipe',
    buffer: false,
    reject: false,
    extendEnv: false,
    env: { PATH: process.env.PATH ?? '/usr/bin:/bin', LC_ALL: 'C' },
    cwd: target.stateDir,
  });
  const { pid, nodeChildProcess: events } = child;
  let errorText = '';
  child.stderr.on('data', (chunk: Buffer) => {
    errorText = `${errorText}${chunk.toString()}`.slice(0, MAX_ERROR_LENGTH);
  });
  const listening = new Promise<boolean>((resolve) => {
    child.stdout.once('data', () => resolve(true));
    child.then(
      () => resolve(false),
      () => resolve(false),
    );
    events.once('error', (error) => {
      errorText = error.message;
    });
  });
  const ready = await within(clock, START_MS, PROGRAM, listening).catch((error: unknown) => {
    errorText = messageOf(error);
    return false;
  });
  child.stdout.destroy();
  child.stderr.destroy();
  events.unref();
  const identity = ready && pid !== undefined ? identify(pid) : null;
  if (identity !== null) return identity;
  if (pid !== undefined) events.kill('SIGKILL');
  const why = errorText.trim() || 'the process exited immediately';
  throw new GuardError(
    `the guard cannot be started: ${why}. It needs perl (Debian: perl-base; RHEL: perl-interpreter); to run without this fencing process, set tenure.guard: off`,
  );
}
