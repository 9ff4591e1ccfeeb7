/** Signs of progress of local processes (rule S11). Reads only /proc, never a disk. */
import { readFileSync } from 'node:fs';
import type { ProgressMark } from '../progress.ts';

/** Changes whenever one of these processes reads, writes or computes, and when the set changes. */
export function activityOf(processes: readonly { readonly pid: number }[]): ProgressMark {
  if (processes.length === 0) return null;
  return processes.map(({ pid }) => `${pid}:${bytesMoved(pid)}:${cpuTicks(pid)}`).join();
}

function bytesMoved(pid: number): string {
  return procFile(pid, 'io').match(/\d+/g)?.join('/') ?? '';
}

function cpuTicks(pid: number): string {
  const stat = procFile(pid, 'stat');
  return stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(11, 13)
    .join('/');
}

function procFile(pid: number, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'latin1');
  } catch {
    return '';
  }
}
