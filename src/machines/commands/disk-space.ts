/** Whether a joining machine has room for a copy of the primary. */
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { exists } from '../../base/files.ts';

const MB = 1024 ** 2;
/** For the catalogs that all databases share, and the WAL that arrives during the copy. */
const RESERVE_BYTES = 256 * MB;

/** @param bytes the size of the databases; undefined if the cluster did not report it */
export async function spaceProblems(dataDir: string, bytes = 0): Promise<string[]> {
  let folder = dataDir;
  while (!(await exists(folder))) folder = dirname(folder);
  const { bavail, bsize } = await statfs(folder);
  const [free, needed] = [
    Math.floor((bavail * bsize) / MB),
    Math.ceil((bytes + RESERVE_BYTES) / MB),
  ];
  return free >= needed
    ? []
    : [`${folder} has ${free} MB free, but a copy of the primary needs ${needed} MB`];
}
