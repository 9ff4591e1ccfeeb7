/** Whether this process can use the directory for temporary files. */

import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from './errors.ts';
import { temporaryFolder } from './files.ts';

/** More than a configuration file needs, and more than a file system keeps in the inode. */
const PROBE_BYTES = 64 * 1024;

export interface TemporaryFault {
  readonly path: string;
  readonly error: string;
}

/** Null: a file could be written there. Never rejects. */
export async function temporaryFault(): Promise<TemporaryFault | null> {
  const path = tmpdir();
  try {
    await using folder = await temporaryFolder('tenure-probe-', path);
    await writeFile(join(folder.path, 'probe'), Buffer.alloc(PROBE_BYTES, 1));
    return null;
  } catch (error) {
    // The rest of the message names the random directory.
    return { path, error: messageOf(error).replace(/, .*/s, '') };
  }
}
