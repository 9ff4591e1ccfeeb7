/** A small disk for a member's data, and filling it. */
import { closeSync, openSync, rmSync, statfsSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { Lab, Place } from '../../test/support/lab/index.ts';
import {
  createDisk,
  DISK_SIZE,
  dropUnsynced,
  removeDisk,
} from '../../test/support/lab/own-disk.ts';
import { killAllIn } from '../../test/support/lab/processes.ts';
import { run } from '../../test/support/lab/run.ts';
import { freeSharedMemory } from '../../test/support/lab/shared-memory.ts';

const FILLER = 'filler';
const PIECE = Buffer.alloc(1024 * 1024);

/**
 * A disk for the data of this member, unmounted when the lab closes.
 * @param isOwn it is an ext4 that loses unsynced data at a power loss, and otherwise a tmpfs, which needs no root
 */
export async function mountSmall(
  lab: Lab,
  member: string,
  isOwn: boolean,
): Promise<Pick<Place, 'disk' | 'dropUnsynced'>> {
  const disk = lab.path(member, 'disk');
  if (isOwn) await createDisk(disk);
  else await run(['mount', '-t', 'tmpfs', '-o', `size=${DISK_SIZE},mode=0700`, 'tmpfs', disk]);
  lab.onClose(async () => {
    await killAllIn(lab.path(member)); // its daemon too, which would start PostgreSQL again
    freeSharedMemory(disk);
    await (isOwn ? removeDisk(disk) : run(['umount', '--lazy', disk]));
  });
  return { disk, ...(isOwn && { dropUnsynced: () => dropUnsynced(disk) }) };
}

/** Nothing more can be written; what is removed meanwhile makes room again. */
export function fill(folder: string): void {
  const file = openSync(join(folder, FILLER), 'w');
  try {
    for (let piece = PIECE; freeBytes(folder) > 0; ) {
      try {
        writeSync(file, piece);
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error;
        if (piece.length === 1) return;
        piece = piece.subarray(0, Math.max(1, piece.length >> 4));
      }
    }
  } finally {
    closeSync(file);
  }
}

export function empty(folder: string): void {
  rmSync(join(folder, FILLER), { force: true });
}

function freeBytes(folder: string): number {
  const { bavail, bsize } = statfsSync(folder);
  return bavail * bsize;
}
