/**
 * Processes by (pid, start time): a pid alone names nobody, as the kernel gives it to the next
 * process (S1). Everything here is synchronous and reads only /proc, never a disk.
 */
import { closeSync, openSync, readdirSync, readFileSync, readSync, statSync } from 'node:fs';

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
  /** T and t are stopped; Z is ending: a thread of it still waits for a disk. */
  readonly state: string;
}

/** Null when there is no such process, or when it is only a zombie: kill(pid, 0) finds those (field D60). */
export function readProcess(pid: number): ProcessEntry | null {
  try {
    return lookAtProcess(pid);
  } catch {
    return null;
  }
}

/** Gone, or somebody else's and hidden from us. */
const NOT_OURS: readonly (string | undefined)[] = ['ENOENT', 'ESRCH', 'EACCES', 'EPERM'];

/** More than a line of /proc/<pid>/stat: 52 numbers and a name. */
const line = Buffer.allocUnsafeSlow(2048);

/** In one read, which is all that procfs needs: with hundreds of processes that halves the time. */
function readLine(path: string): string {
  const file = openSync(path, 'r');
  try {
    return line.toString('latin1', 0, readSync(file, line, 0, line.length, 0));
  } finally {
    closeSync(file);
  }
}

/** As {@link readProcess}. @throws Error it cannot be told, as when no more files can be opened (S4) */
function lookAtProcess(pid: number): ProcessEntry | null {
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
  // The first thread is gone before the others: until the last one is, ports and locks stay taken.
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

/** The very process, and not a zombie. True as well where it cannot be told, as without a free descriptor (S4). */
export function isAlive(identity: ProcessIdentity): boolean {
  try {
    return lookAtProcess(identity.pid)?.startTicks === identity.startTicks;
  } catch {
    return true;
  }
}

export const BOOT_ID_FILE = '/proc/sys/kernel/random/boot_id';

/** Differs after each boot; null: unknown. Pids and start times repeat, so a stored identity needs it too. */
export function bootId(): string | null {
  try {
    return readFileSync(BOOT_ID_FILE, 'utf8');
  } catch {
    return null;
  }
}

export function identify(pid: number): ProcessIdentity | null {
  const entry = readProcess(pid);
  return entry === null ? null : { pid: entry.pid, startTicks: entry.startTicks };
}

/** Sends a signal to the very process; false when it is gone, or cannot be told from another one. */
export function signalProcess(identity: ProcessIdentity, signal: NodeJS.Signals): boolean {
  if (readProcess(identity.pid)?.startTicks !== identity.startTicks) return false;
  try {
    process.kill(identity.pid, signal);
    return true;
  } catch {
    return false;
  }
}

/** Every process of the machine except zombies. @throws Error they cannot be looked at */
export function allProcesses(): ProcessEntry[] {
  const found: ProcessEntry[] = [];
  for (const name of readdirSync('/proc')) {
    const first = name.charCodeAt(0);
    if (first < 48 || first > 57) continue;
    const entry = lookAtProcess(Number(name));
    if (entry !== null) found.push(entry);
  }
  return found;
}

/** Identity of a directory that survives renames and deletion: what /proc/<pid>/cwd can be matched with. */
export type DirectoryKey = string;

export function directoryKey(path: string): DirectoryKey | null {
  try {
    const { dev, ino } = statSync(path, { bigint: true });
    return `${dev}:${ino}`;
  } catch {
    return null;
  }
}

/** Where statx is forbidden, libuv has the last change for a birth; procfs, which has no births, tells. */
const BIRTHS_KNOWN = statSync('/proc', { bigint: true, throwIfNoEntry: false })?.birthtimeNs === 0n;

/**
 * As {@link directoryKey}, and of no other directory ever: a file system gives the inode of one that
 * was deleted to the next one that is made, which may be another cluster's.
 */
export function directoryLife(path: string): DirectoryKey | null {
  try {
    const { dev, ino, birthtimeNs } = statSync(path, { bigint: true });
    return `${dev}:${ino}:${BIRTHS_KNOWN ? birthtimeNs : 0}`;
  } catch {
    return null;
  }
}

/** False: this result of {@link directoryLife} is only an inode number. */
export function hasBirthTime(life: DirectoryKey): boolean {
  return !life.endsWith(':0');
}

/** Working directory of a process; null when it is gone or belongs to somebody else. */
export function workingDirectory(pid: number): DirectoryKey | null {
  return directoryKey(`/proc/${pid}/cwd`);
}

/** Arguments of a process, its program first; [] when they cannot be read. */
export function processArguments(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').replace(/\0+$/, '').split('\0');
  } catch {
    return [];
  }
}

/** What ps shows: PostgreSQL writes there what the process is doing. '' when it cannot be read. */
export function processTitle(pid: number): string {
  return processArguments(pid).join(' ').trim();
}
