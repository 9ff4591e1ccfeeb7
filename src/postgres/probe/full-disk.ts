/**
 * Adds the name of the full disk to errors that it caused. PostgreSQL reports it only in a log that may be on that
 * disk, and Node's error has no path (field D67).
 */
import { statfs } from 'node:fs/promises';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';

/** Timeout for reading one disk's free space, ms. */
const STATFS_MS = 1000;
const NO_SPACE = /ENOSPC|EDQUOT|no space left on device|disk quota exceeded/i;
const MEGABYTE = 1024 * 1024;
export const SEGMENT_BYTES = 16 * MEGABYTE;

export interface Disk {
  readonly role: string;
  readonly path: string;
  readonly freeBytes: number;
  /** The disk counts as full with less free space than this. */
  readonly neededBytes: number;
}

/**
 * Returns a sentence about the fullest disk, or '' if none is full. A disk that refused a large file may still have
 * some room, so the error message counts as well as the free space.
 */
export function fullDisk(disks: readonly Disk[], message: string): string {
  const found = disks
    .filter(({ freeBytes, neededBytes }) => freeBytes < neededBytes || NO_SPACE.test(message))
    .sort((one, other) => one.freeBytes - other.freeBytes)[0];
  return found === undefined
    ? ''
    : `the disk is full: ${found.freeBytes} bytes free for the ${found.role} (${found.path})`;
}

/**
 * Runs `work`. If it fails with a PostgresError or for lack of space, adds any full disk to the message.
 * @throws PostgresError if a disk is full; otherwise the original error
 */
export async function namingFullDisk<T>(
  parts: Pick<Parts, 'places' | 'clock'>,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const message = messageOf(error);
    if (!(error instanceof PostgresError) && !NO_SPACE.test(message)) throw error;
    const full = fullDisk(await disksOf(parts), message);
    if (full === '') throw error;
    throw new PostgresError(`${message}; ${full}`, { cause: error });
  }
}

/** Returns the disks that respond. A new WAL segment is allocated in full, which is 16 MB by default. */
async function disksOf({ places, clock }: Pick<Parts, 'places' | 'clock'>): Promise<Disk[]> {
  const wanted = [
    { role: 'data directory', path: places.dataDir, neededBytes: MEGABYTE },
    { role: 'WAL', path: places.wal, neededBytes: SEGMENT_BYTES },
    { role: 'state directory', path: places.stateDir, neededBytes: MEGABYTE },
  ];
  const asked = wanted.map(async (disk): Promise<Disk[]> => {
    const found = await within(clock, STATFS_MS, disk.path, statfs(disk.path)).catch(() => null);
    return found === null ? [] : [{ ...disk, freeBytes: found.bavail * found.bsize }];
  });
  return (await Promise.all(asked)).flat();
}
