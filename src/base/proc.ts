/**
 * Identifies processes by pid and start time, because the kernel reuses pids (rule S1). All calls are
 * synchronous, and process data come from /proc, which a hung disk does not block.
 */

import { closeSync, openSync, readdirSync, readFileSync, readSync, statSync } from 'node:fs';
import { constants } from 'node:os';
import { orElse } from './errors.ts';

export interface ProcessIdentity {
  readonly pid: number;
  /** Clock ticks from boot to the start of the process. */
  readonly startTicks: number;
}

export interface ProcessEntry extends ProcessIdentity {
  /** Name of the executed file, cut to 15 characters. */
  readonly command: string;
  readonly parent: number;
  readonly session: number;
  /** T and t mean stopped. Z means that the process is exiting, but a thread still waits for a disk. */
  readonly state: string;
}

/** Returns null for a missing process or a zombie, which kill(pid, 0) would report as alive (field D60). */
export function readProcess(pid: number): ProcessEntry | null {
  return orElse(() => readProcessOrThrow(pid), null);
}

/** Errors which mean that the process has exited, or belongs to another user and is hidden. */
const NOT_OURS: readonly (string | undefined)[] = ['ENOENT', 'ESRCH', 'EACCES', 'EPERM'];

/** Large enough for /proc/<pid>/stat, which has 52 numbers and a name. */
const line = Buffer.allocUnsafeSlow(2048);

/** Uses a single read, which suffices for procfs and halves the time for hundreds of processes. */
function readLine(path: string): string {
  const file = openSync(path, 'r');
  try {
    return line.toString('latin1', 0, readSync(file, line, 0, line.length, 0));
  } finally {
    closeSync(file);
  }
}

/**
 * Like {@link readProcess}, but throws if the answer is unknown, as without a free descriptor (rule S4).
 * @throws Error it cannot be told, as when no more files can be opened (S4)
 */
function readProcessOrThrow(pid: number): ProcessEntry | null {
  let text: string;
  try {
    text = readLine(`/proc/${pid}/stat`);
  } catch (error) {
    if (NOT_OURS.includes((error as NodeJS.ErrnoException).code)) return null;
    throw error;
  }
  return parseStat(text);
}

/** One line of /proc/<pid>/stat; null for a process that has ended. */
export function parseStat(text: string): ProcessEntry | null {
  // The command is in parentheses and may itself contain spaces and parentheses.
  const open = text.indexOf('(');
  const close = text.lastIndexOf(')');
  const rest = text.slice(close + 2).split(' ');
  const [state, parent, , session] = rest;
  const [threads, , started] = rest.slice(17);
  if (open < 0 || state === undefined || started === undefined) return null;
  // The main thread exits first, but ports and locks stay taken until the last thread has exited.
  if (state === 'Z' && !(Number(threads) > 1)) return null;
  if (state === 'X' || state === 'x') return null;
  return {
    pid: Number(text.slice(0, open)),
    command: text.slice(open + 1, close),
    state,
    parent: Number(parent),
    session: Number(session),
    startTicks: Number(started),
  };
}

/** Whether this exact process runs. Also true if that is unknown, as without a free descriptor (rule S4). */
export function isAlive(identity: ProcessIdentity): boolean {
  return orElse(() => readProcessOrThrow(identity.pid)?.startTicks === identity.startTicks, true);
}

export const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id';

/** Differs after each boot; null: unknown. Pids and start times repeat, so a stored identity needs it too. */
export function bootId(): string | null {
  return orElse(() => readFileSync(BOOT_ID_FILE, 'utf8'), null);
}

export function identify(pid: number): ProcessIdentity | null {
  const entry = readProcess(pid);
  return entry === null ? null : { pid: entry.pid, startTicks: entry.startTicks };
}

/** Signals this exact process. Returns false if it has exited or its identity cannot be verified. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (readProcess(identity.pid)?.startTicks !== identity.startTicks) return false;
  return orElse(() => process.kill(identity.pid, signal), false);
}

/** Whether the process has been sent this signal and has yet to handle it, as while it is stopped. Null: unknown. */
export function isSignalPending(pid: number, signal: NodeJS.Signals): boolean | null {
  const status = orElse(() => readFileSync(`/proc/${pid}/status`, 'latin1'), '');
  const mask = /^ShdPnd:\s*(\w+)/m.exec(status)?.[1];
  if (mask === undefined) return null;
  return ((BigInt(`0x${mask}`) >> BigInt(constants.signals[signal] - 1)) & 1n) === 1n;
}

/**
 * Lists all processes except zombies.
 * @throws Error if /proc cannot be read
 */
export function allProcesses(): ProcessEntry[] {
  const found: ProcessEntry[] = [];
  for (const name of readdirSync('/proc')) {
    const first = name.charCodeAt(0);
    if (first < 48 || first > 57) continue;
    const entry = readProcessOrThrow(Number(name));
    if (entry !== null) found.push(entry);
  }
  return found;
}

/**
 * `device:inode` of a directory. It survives a rename or deletion, and can be matched with /proc/<pid>/cwd.
 */
export type DirectoryKey = string;

export function directoryKey(path: string): DirectoryKey | null {
  const found = orElse(() => statSync(path, { bigint: true }), null);
  return found && `${found.dev}:${found.ino}`;
}

/** Without statx, libuv reports ctime as the birth time. procfs has no birth times, which reveals that. */
const BIRTHS_KNOWN = statSync('/proc', { bigint: true, throwIfNoEntry: false })?.birthtimeNs === 0n;

/**
 * Like {@link directoryKey}, plus the birth time. A file system reuses the inode of a deleted directory,
 * possibly for another cluster's.
 */
export function uniqueDirectoryKey(path: string): DirectoryKey | null {
  const found = orElse(() => statSync(path, { bigint: true }), null);
  return found && `${found.dev}:${found.ino}:${BIRTHS_KNOWN ? found.birthtimeNs : 0}`;
}

/** Returns false if this result of {@link uniqueDirectoryKey} has only a device and an inode. */
export function hasBirthTime(life: DirectoryKey): boolean {
  return !life.endsWith(':0');
}

/** The working directory of a process, or null if it has exited or belongs to another user. */
export function workingDirectory(pid: number): DirectoryKey | null {
  return directoryKey(`/proc/${pid}/cwd`);
}

/** Arguments of a process, its program first; [] when they cannot be read. */
export function processArguments(pid: number): string[] {
  const text = orElse(() => readFileSync(`/proc/${pid}/cmdline`, 'utf8'), null);
  return text?.replace(/\0+$/, '').split('\0') ?? [];
}

/** What ps shows: PostgreSQL writes there what the process is doing. '' when it cannot be read. */
export function processTitle(pid: number): string {
  return processArguments(pid).join(' ').trim();
}
