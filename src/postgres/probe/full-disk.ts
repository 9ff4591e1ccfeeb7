/**
 * A failure that a full disk has caused names the disk: PostgreSQL says so in one line of a log that may
 * be on that disk, and what Node says has no path (field D67).
 */
import { statfs } from 'node:fs/promises';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';

/** For one disk to say how much is free, ms. */
const ASK_MS = 1000;
const NO_SPACE = /ENOSPC|EDQUOT|no space left on device|disk quota exceeded/i;
const MEGABYTE = 1024 * 1024;
export const SEGMENT_BYTES = 16 * MEGABYTE;

export interface Disk {
  readonly role: string;
  readonly path: string;
  readonly freeBytes: number;
  /** With less than this nothing can be begun there. */
  readonly neededBytes: number;
}

/**
 * '' or one sentence about the fullest disk. One that refuses a large file has room for a small one, so
 * what was said counts as well as what is free now.
 */
export function fullDisk(disks: readonly Disk[], said: string): string {
  const found = disks
    .filter(({ freeBytes, neededBytes }) => freeBytes < neededBytes || NO_SPACE.test(said))
    .sort((one, other) => one.freeBytes - other.freeBytes)[0];
  return found === undefined
    ? ''
    : `the disk is full: ${found.freeBytes} bytes free for the ${found.role} (${found.path})`;
}

/**
 * Does `work`; a failure of PostgreSQL's, or for want of room, comes with the disk that is full.
 * @throws PostgresError with it; anything else as it was
 */
export async function namingFullDisk<T>(
  parts: Pick<Parts, 'places' | 'clock'>,
  work: () => Promise<T>,
): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const said = messageOf(error);
    if (!(error instanceof PostgresError) && !NO_SPACE.test(said)) throw error;
    const full = fullDisk(await disksOf(parts), said);
    if (full === '') throw error;
    throw new PostgresError(`${said}; ${full}`, { cause: error });
  }
}

/** Those that answer. A new WAL segment is made whole before it is used; 16 MB unless initdb was told otherwise. */
async function disksOf({ places, clock }: Pick<Parts, 'places' | 'clock'>): Promise<Disk[]> {
  const wanted = [
    { role: 'data directory', path: places.dataDir, neededBytes: MEGABYTE },
    { role: 'WAL', path: places.wal, neededBytes: SEGMENT_BYTES },
    { role: 'state directory', path: places.stateDir, neededBytes: MEGABYTE },
  ];
  const asked = wanted.map(async (disk): Promise<Disk[]> => {
    const found = await within(clock, ASK_MS, disk.path, statfs(disk.path)).catch(() => null);
    return found === null ? [] : [{ ...disk, freeBytes: found.bavail * found.bsize }];
  });
  return (await Promise.all(asked)).flat();
}
