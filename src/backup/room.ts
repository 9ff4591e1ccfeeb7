/** Keeps a restored copy from filling a disk that the live server may share. */
import { statfs } from 'node:fs/promises';
import type { Task } from './task.ts';

/** The smaller of these is left free. */
const RESERVE = { bytes: 2 * 1024 ** 3, share: 0.05 };
const DISK_CHECK_MS = 1000;

/** @throws Error the folder's file system has no room for `bytes` */
export async function requireRoom(folder: string, bytes: number, remedy: string): Promise<void> {
  const { bavail, blocks, bsize } = await statfs(folder);
  const missing = bytes + Math.min(RESERVE.bytes, blocks * bsize * RESERVE.share) - bavail * bsize;
  if (missing > 0)
    throw new Error(
      `${folder} needs at least ${Math.ceil(missing / 1024 ** 2)} MB more free space; ${remedy}`,
    );
}

/** Runs until the task's signal. @throws Error only the reserve is left */
export async function watchRoom(
  { clock, signal }: Task,
  folder: string,
  remedy: string,
): Promise<void> {
  while (!signal.aborted) {
    await requireRoom(folder, 0, remedy);
    await clock.wait(DISK_CHECK_MS, signal);
  }
}
