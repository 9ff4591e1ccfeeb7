/** Corrects a mode of the data directory with which PostgreSQL would refuse to start. */
import { chmod, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Log } from '../../base/log/log.ts';

/** Never rejects, because PostgreSQL or the health checks report a directory that stays wrong. */
export async function closeDataDirectory(dataDir: string, log: Log): Promise<void> {
  try {
    const mode = (await stat(dataDir)).mode & 0o777;
    if ((mode & 0o027) === 0) return;
    // This file shows whether the cluster was initialized with access for the group.
    const forGroup = ((await stat(join(dataDir, 'PG_VERSION'))).mode & 0o777) === 0o640;
    const wanted = forGroup ? 0o750 : 0o700;
    await chmod(dataDir, wanted);
    const change = `from ${mode.toString(8)} to ${wanted.toString(8)}`;
    log('warning', `changed the mode of ${dataDir} ${change}, because PostgreSQL would not start`);
  } catch {
    return;
  }
}
