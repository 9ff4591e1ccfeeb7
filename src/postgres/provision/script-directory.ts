/** Accommodates restore scripts that expect to create the data directory themselves. */

import { chmod, mkdir, readdir, rename, rmdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import { exists, syncFolder } from '../../base/files.ts';

/**
 * Runs `work` with the empty directory removed. Afterwards it exists, with a mode that PostgreSQL accepts.
 * Null: it is not empty, or it is a link or a mount point, or its parent is read-only; nothing was run.
 */
export async function withoutDirectory<T>(
  dataDir: string,
  work: () => Promise<T>,
): Promise<T | null> {
  if (!(await succeeds(rmdir(dataDir)))) return null;
  try {
    return await work();
  } finally {
    await mkdir(dataDir, { recursive: true, mode: 0o700 });
    if (((await stat(dataDir)).mode & 0o027) !== 0) await chmod(dataDir, 0o700);
    await syncFolder(dirname(dataDir));
  }
}

/** `cp -r` and `mv` put a backup inside a directory that exists. Moves it up if it is all that is there. */
export async function liftNestedCopy(dataDir: string): Promise<void> {
  if (!(await exists(dataDir))) return;
  const [only, ...others] = await readdir(dataDir, { withFileTypes: true });
  if (!only?.isDirectory() || others.length > 0) return;
  if (!(await exists(join(dataDir, only.name, 'PG_VERSION')))) return;
  // The backup may be called like one of its own entries, such as "base".
  const nested = join(dataDir, `${only.name}.nested`);
  await rename(join(dataDir, only.name), nested);
  for (const name of await readdir(nested)) await rename(join(nested, name), join(dataDir, name));
  await rmdir(nested);
  await syncFolder(dataDir);
}
