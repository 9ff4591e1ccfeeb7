/**
 * Syncs a new data directory with one syncfs instead of an fsync per file, like `--sync-method` in PostgreSQL 17.
 * Only the first syncfs on a file system sees a write error, so a copy that replaces existing data is still synced
 * file by file.
 */
import { statfs } from 'node:fs/promises';
import { release } from 'node:os';
import { dirname, join } from 'node:path';
import { exists } from '../../base/files.ts';
import { syncfsReportsErrors } from '../conf/conffile.ts';
import { runOrThrow } from '../exec/run.ts';
import type { ToolLimits } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { linkedDirectories } from './tablespaces.ts';

/** Node has no syncfs. */
const SYNC = '/bin/sync';
/** ext4 and XFS. On other file systems, such as FUSE, syncfs may flush nothing. */
const TRUSTED: readonly number[] = [0xef53, 0x58465342];
/** Options with which the operator chooses a sync method or a second file system. */
const CHOSEN = /^--(?:no-sync|sync-method|waldir|tablespace-mapping)\b/;
const VERSION_MS = 5000;

/**
 * Whether the tool that fills `folder` may run with `--no-sync`, followed by {@link syncFileSystem}. Never rejects.
 * @param options the operator's options for that tool
 */
export async function canUseSyncfs(
  { configuration, places, clock }: Parts,
  folder: string,
  options: readonly string[],
): Promise<boolean> {
  // Operators turn syncfs off when the file system is shared with a heavy writer.
  const { recovery_init_sync_method: method = 'syncfs' } = configuration.settings.parameters;
  if (method !== 'syncfs' || options.some((option) => CHOSEN.test(option))) return false;
  try {
    if (await exists(join(places.dataDir, 'PG_VERSION'))) return false;
    const { type } = await statfs((await exists(folder)) ? folder : dirname(folder));
    if (!TRUSTED.includes(type) || !syncfsReportsErrors(release())) return false;
    // Other implementations of sync ignore errors from the kernel.
    const { stdout } = await runOrThrow({
      file: SYNC,
      args: ['--version'],
      clock,
      timeoutMs: VERSION_MS,
    });
    return stdout.includes('(GNU coreutils)');
  } catch {
    return false;
  }
}

/**
 * Syncs `folder` and the directories that it links to.
 * @throws PostgresError if durability is not confirmed (S8)
 */
export async function syncFileSystem(
  { clock }: Pick<Parts, 'clock'>,
  folder: string,
  signal: AbortSignal,
  limits: ToolLimits = {},
): Promise<void> {
  const args = ['-f', folder, ...(await linkedDirectories(folder))];
  await runOrThrow({ file: SYNC, args, clock, signal, ...limits });
}
