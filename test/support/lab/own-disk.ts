/** An ext4 on a loop device, which loses its page cache at a power loss. scripts/env/disks.sh provides it. */
import type { Lab } from './lab.ts';
import type { Place } from './place.ts';
import { killAllIn } from './processes.ts';
import { askRoot, HAS_ROOT_HELPER } from './root-helper.ts';
import { run } from './run.ts';
import { freeSharedMemory } from './shared-memory.ts';

/** Three copies of a chaos run's data directory with their WAL, and the daemon's reserve of 128 MB. */
export const DISK_SIZE = '1200m';
export const HAS_OWN_DISKS = HAS_ROOT_HELPER;
/** Completes the sentence "It needs …". */
export const OWN_DISKS_NEED = 'root, loop devices and mkfs.ext4';

/** Mounts a new disk at an empty folder. */
export const createDisk = (folder: string): Promise<void> => askRoot('/create', { folder });

/** Leaves the disk mounted with what had reached it. No process may have a file or its directory there. */
export const dropUnsynced = (folder: string): Promise<void> => askRoot('/lose-power', { folder });

export const removeDisk = (folder: string): Promise<void> => askRoot('/remove', { folder });

/**
 * A disk for the data of this node or etcd member, unmounted when the lab closes.
 * @param isOwn false: it is a tmpfs, which needs only a user namespace, and can do nothing but fill up
 * @param folder where it is mounted, below the member's folder
 */
export async function mountDisk(
  lab: Lab,
  member: string,
  isOwn = true,
  folder = 'disk',
): Promise<Pick<Place, 'disk' | 'dropUnsynced'>> {
  const disk = lab.path(member, folder);
  if (isOwn) await createDisk(disk);
  else await run(['mount', '-t', 'tmpfs', '-o', `size=${DISK_SIZE},mode=0700`, 'tmpfs', disk]);
  lab.onClose(async () => {
    await killAllIn(lab.path(member)); // its daemon too, which would start PostgreSQL again
    freeSharedMemory(disk);
    await (isOwn ? removeDisk(disk) : run(['umount', '--lazy', disk]));
  });
  return { disk, ...(isOwn && { dropUnsynced: () => dropUnsynced(disk) }) };
}
