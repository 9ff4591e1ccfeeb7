import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { orElse } from '../../base/errors.ts';
import type { ProgressMark } from '../../base/progress.ts';

type Processes = readonly { readonly pid: number }[];

/** CPU time counts in steps of 250 ms, which an idle polling loop takes minutes to use. In clock ticks. */
const CPU_STEP = 25;
/** More than the error messages of a retry loop add up to in minutes, bytes. */
const OUTPUT_STEP = 64 * 1024;
/** The same for the position in a file, which may be a log, and for the queue of a connection. */
const FILE_STEP = 16 * 1024;

/** Like {@link ioOf}, and also changes when one of the processes computes. */
export function activityOf(processes: Processes): ProgressMark {
  if (processes.length === 0) return null;
  return `${ioOf(processes)} ${processes.map(({ pid }) => cpuSteps(pid)).join()}`;
}

/** Changes when one of these processes reads, writes or waits for a working disk, and when the set changes. */
export function ioOf(processes: Processes): ProgressMark {
  if (processes.length === 0) return null;
  return processes.map(({ pid }) => `${pid}:${bytesMoved(pid)}:${diskWaitOf(pid)}`).join();
}

/** Changes only when these processes write data in bulk: for programs that may retry for ever. */
export function outputOf(processes: Processes): number {
  const bytes = processes.reduce((sum, { pid }) => sum + field(`${pid}/io`, 'wchar'), 0);
  return Math.floor(bytes / OUTPUT_STEP);
}

/**
 * Changes while a command transfers a file: it writes in bulk, reads on in a file, has data on their way through a TCP
 * connection, or waits for a working disk. A command that only polls or sends keepalives does not change it.
 */
export function transferOf(processes: Processes): ProgressMark {
  if (processes.length === 0) return null;
  const files = processes.flatMap(({ pid }) => openFiles(pid));
  const position = files.reduce((sum, file) => sum + file.position, 0);
  const steps = [position, unacknowledgedBytes(files)].map((bytes) =>
    Math.floor(bytes / FILE_STEP),
  );
  return `${outputOf(processes)} ${steps} ${processes.map(({ pid }) => diskWaitOf(pid)).join('')}`;
}

export interface OpenFile {
  /** A path, or a name such as `socket:[123]`. */
  readonly name: string;
  readonly position: number;
  readonly isWritable: boolean;
}

export function openFiles(pid: number): readonly OpenFile[] {
  return orElse(() => readdirSync(`/proc/${pid}/fdinfo`), []).map((fd) => ({
    name: orElse(() => readlinkSync(`/proc/${pid}/fd/${fd}`), ''),
    position: field(`${pid}/fdinfo/${fd}`, 'pos'),
    // The flags are in octal, and the last digit is the access mode.
    isWritable: field(`${pid}/fdinfo/${fd}`, 'flags') % 10 !== 0,
  }));
}

/** A program may hand a whole segment to the kernel in one call, which no counter of the process shows. */
function unacknowledgedBytes(files: readonly OpenFile[]): number {
  const sockets = new Set(files.flatMap(({ name }) => /^socket:\[(\d+)\]$/.exec(name)?.[1] ?? []));
  if (sockets.size === 0) return 0;
  return [...table('net/tcp'), ...table('net/tcp6')]
    .filter((columns) => sockets.has(columns[9] ?? ''))
    .reduce((sum, columns) => sum + Number.parseInt(columns[4] ?? '0', 16), 0);
}

/** How often the process has gone to sleep. It also rises in an idle polling loop. */
export function wakeupsOf(pid: number): number {
  return field(`${pid}/status`, 'voluntary_ctxt_switches');
}

/**
 * A long fsync or syncfs moves none of the process's I/O counters. But fsync is woken as its pages
 * reach the disk, and the device completes writes; neither happens when the disk hangs.
 */
export function diskWaitOf(pid: number): string {
  // Under a tracer, system calls wait in state t.
  if (!['D', 't'].includes(statFields(pid)[0] ?? '')) return '';
  // A throttled writer is woken by a timer, even when nothing is written back.
  const throttled = procFile(`${pid}/wchan`).startsWith('balance_dirty_pages');
  return `${throttled ? '' : wakeupsOf(pid)}/${completedWrites(awaitedDevices(pid))}`;
}

/** The devices that the process waits for, as `major:minor`. */
function awaitedDevices(pid: number): ReadonlySet<string | undefined> {
  const mounts = new Set(awaitedFiles(pid).map((fd) => field(`${pid}/fdinfo/${fd}`, 'mnt_id')));
  const used = table(`${pid}/mountinfo`).filter(([id]) => mounts.has(Number(id)));
  return new Set(used.map(([, , device]) => device));
}

/** The first argument of the current system call; all open files where ptrace rules hide it. */
function awaitedFiles(pid: number): readonly number[] {
  const [, argument] = procFile(`${pid}/syscall`).split(' ');
  if (argument !== undefined) return [Number(argument)];
  const descriptors = orElse(() => readdirSync(`/proc/${pid}/fdinfo`), []).map(Number);
  // Standard output may go to a log on another disk.
  return descriptors.filter((fd) => fd > 2);
}

function completedWrites(devices: ReadonlySet<string | undefined>): string {
  return table('diskstats')
    .filter(([major, minor]) => devices.has(`${major}:${minor}`))
    .map((columns) => columns[7])
    .join('/');
}

function bytesMoved(pid: number): string {
  return procFile(`${pid}/io`).match(/\d+/g)?.join('/') ?? '';
}

/** Rises when the process computes. */
export function cpuSteps(pid: number): number {
  const [user = 0, system = 0] = statFields(pid).slice(11, 13).map(Number);
  return Math.floor((user + system) / CPU_STEP);
}

/** The fields of /proc/<pid>/stat from the state on. The command name before them may contain spaces. */
export function statFields(pid: number): readonly string[] {
  const stat = procFile(`${pid}/stat`);
  return stat.slice(stat.lastIndexOf(')') + 2).split(' ');
}

function field(path: string, name: string): number {
  return Number(table(path).find(([key]) => key === `${name}:`)?.[1] ?? 0);
}

export function table(path: string): readonly (readonly string[])[] {
  return procFile(path)
    .split('\n')
    .map((line) => line.trim().split(/\s+/));
}

export function procFile(path: string): string {
  return orElse(() => readFileSync(`/proc/${path}`, 'latin1'), '');
}
