/** Whether a copy fits beside the data directory. */
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Places } from '../options.ts';

export interface Room {
  /** Told how large the copy becomes, bytes. */
  readonly needed: (bytes: number) => void;
  readonly missing: AbortSignal;
}

/**
 * Often there is no room for two copies: that is seen when pg_basebackup first says how much it copies, not hours
 * later when the disk is full, for everybody who has something on it.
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
