/** Whether a copy fits beside the data directory. */
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Places } from '../options.ts';

export interface Room {
  /** Reports the size of the copy in bytes. Aborts `missing` if it does not fit. */
  readonly needed: (bytes: number) => void;
  readonly missing: AbortSignal;
}

/**
 * Detects a lack of space as soon as pg_basebackup reports the size, rather than hours later by filling a disk
 * that others may share.
 */
export async function roomFor(places: Places, folder: string): Promise<Room> {
  const control = new AbortController();
  const disk = folder === places.dataDir ? null : await statfs(dirname(folder));
  const free = disk === null ? Number.POSITIVE_INFINITY : disk.bavail * disk.bsize;
  const needed = (bytes: number): void => {
    if (bytes > free)
      control.abort(`No space left on device: the copy needs ${bytes} bytes, ${free} are free`);
  };
  return { needed, missing: control.signal };
}
