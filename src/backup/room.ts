/** Keeps a restored copy from filling a disk that the live server may share. */
import { statfs } from 'node:fs/promises';
import type { Places } from '../postgres/options.ts';
import { fullBelowOn } from '../postgres/reserve/reserve.ts';
import type { Task } from './task.ts';

/** The smaller of these is left free, on top of the space below which the live server refuses writes. */
const MARGIN = { bytes: 2 * 1024 ** 3, share: 0.05 };
/** The next check comes before a restore of this speed could reach the margin. */
const BYTES_PER_MS = 1024 ** 2;
const DISK_CHECK_MS = { least: 50, most: 1000 };

type LiveServer = Pick<Places, 'dataDir' | 'stateDir'>;

/**
 * @returns the bytes that are free beyond what is needed
 * @throws Error the folder's file system has no room for `bytes`
 */
export async function requireRoom(
  folder: string,
  bytes: number,
  remedy: string,
  live?: LiveServer,
): Promise<number> {
  const fullBelow = live === undefined ? 0 : await fullBelowOn(folder, live);
  const { bavail, blocks, bsize } = await statfs(folder);
  const margin = Math.min(MARGIN.bytes, blocks * bsize * MARGIN.share);
  const missing = bytes + fullBelow + margin - bavail * bsize;
  if (missing > 0)
    throw new Error(
      `${folder} needs at least ${Math.ceil(missing / 1024 ** 2)} MB more free space; ${remedy}`,
    );
  return -missing;
}

/** Runs until the task's signal. @throws Error only the margin is left */
export async function watchRoom(
  { clock, signal }: Task,
  folder: string,
  remedy: string,
  live: LiveServer,
): Promise<void> {
  const { least, most } = DISK_CHECK_MS;
  while (!signal.aborted) {
    const spareBytes = await requireRoom(folder, 0, remedy, live);
    await clock.wait(Math.max(least, Math.min(most, spareBytes / BYTES_PER_MS)), signal);
  }
}
