/** Finds the files of a running process that an installation has replaced. */
import { readFile, stat } from 'node:fs/promises';
import { basename } from 'node:path';
import { identify, type ProcessIdentity } from './proc.ts';

/** They are published in the member key. */
const MOST_NAMES = 5;
const TICK_MS = 10;

/** The deleted files that are mapped as code. Shared memory is listed as deleted too, but is not executable. */
export function replacedFiles(maps: string): string[] {
  const lines = maps.matchAll(/^\S+ r-xp \S+ \S+ \d+ +(\/(?!memfd:).*) \(deleted\)$/gm);
  // dpkg and rpm may rename the old file before they delete it.
  const names = [...lines].map(([, path = '']) => basename(path).replace(/\.dpkg-\w+$|;\w+$/, ''));
  return [...new Set(names)].sort().slice(0, MOST_NAMES);
}

/** @throws Error the process has exited */
export async function replacedFilesOf(pid: number): Promise<string[]> {
  // The kernel hides the mappings of a program that has file capabilities.
  const maps = await readFile(`/proc/${pid}/maps`, 'utf8').catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'EACCES') return '';
    throw error;
  });
  return replacedFiles(maps);
}

/** For a script, which is not mapped. dpkg and npm create a new file with an old mtime, and cp keeps the inode. */
export async function isNewerThan(path: string, { startTicks }: ProcessIdentity): Promise<boolean> {
  const { birthtimeMs, mtimeMs } = await stat(path);
  const now = Date.now();
  // Relative to this process, because a container may have an uptime of its own.
  const laterMs = (startTicks - (identify(process.pid)?.startTicks ?? 0)) * TICK_MS;
  const startedAt = now - process.uptime() * 1000 + laterMs;
  return [birthtimeMs, mtimeMs].some((time) => time > startedAt && time <= now);
}
