/** An ext4 on a loop device, which loses its page cache at a power loss. scripts/env/disks.sh provides it. */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';

const socketPath = process.env.TENURE_LAB_DISKS;

/** Three copies of a chaos run's data directory with their WAL, and the daemon's reserve of 128 MB. */
export const DISK_SIZE = '1200m';
export const HAS_OWN_DISKS = socketPath !== undefined;
/** Completes the sentence "It needs …". */
export const OWN_DISKS_NEED = 'root, loop devices and mkfs.ext4';

async function ask(path: string, folder: string): Promise<void> {
  if (socketPath === undefined) throw new Error(`a disk needs ${OWN_DISKS_NEED}`);
  const sent = request({ socketPath, path, method: 'POST', agent: false }).end(folder);
  const [response] = (await once(sent, 'response')) as [IncomingMessage];
  const why = await text(response);
  if (response.statusCode !== 200) throw new Error(why);
}

/** Mounts a new disk at an empty folder. */
export const createDisk = (folder: string): Promise<void> => ask('/create', folder);

/** Leaves the disk mounted with what had reached it. No process may have a file or its directory there. */
export const dropUnsynced = (folder: string): Promise<void> => ask('/lose-power', folder);

export const removeDisk = (folder: string): Promise<void> => ask('/remove', folder);
