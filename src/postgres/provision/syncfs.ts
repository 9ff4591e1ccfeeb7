/**
 * A new data directory reaches the disk by one syncfs instead of an fsync for each of its files, as PostgreSQL 17 can
 * do it itself (`--sync-method`). An error of writing is told to the first syncfs on that file system alone, so no data
 * are given up on its word: where there are some, the tools sync as they always do.
 */
import { statfs } from 'node:fs/promises';
import { release } from 'node:os';
import { dirname, join } from 'node:path';
import { exists } from '../../base/files.ts';
import { syncfsTellsErrors } from '../conf/conffile.ts';
import { runOrThrow } from '../exec/run.ts';
import type { ToolLimits } from '../exec/tool-progress.ts';
import type { Parts } from '../parts.ts';
import { linkedParts } from './tablespaces.ts';

/** Node has no syncfs. */
const SYNC = '/bin/sync';
/** ext4 and XFS: on file systems in user space, for instance, it may flush nothing. */
const TRUSTED: readonly number[] = [0xef53, 0x58465342];
/** The operator has chosen how to sync, or a second file system. */
const CHOSEN = /^--(?:no-sync|sync-method|waldir|tablespace-mapping)\b/;
/** For it to say which one it is, ms. */
const ASK_MS = 5000;

/**
 * Whether the tool that fills `folder` may get `--no-sync`, with {@link syncWhole} after it. Never rejects.
 * @param options the operator's for that tool
 */
export async function maySyncWhole(
  { configuration, places, clock }: Parts,
  folder: string,
  options: readonly string[],
): Promise<boolean> {
  // Set back where the file system is shared with something that writes much.
  const { recovery_init_sync_method: method = 'syncfs' } = configuration.settings.parameters;
  if (method !== 'syncfs' || options.some((option) => CHOSEN.test(option))) return false;
  try {
    if (await exists(join(places.dataDir, 'PG_VERSION'))) return false;
    const { type } = await statfs((await exists(folder)) ? folder : dirname(folder));
    if (!TRUSTED.includes(type) || !syncfsTellsErrors(release())) return false;
    // Others of this name end well whatever the kernel says.
    const { stdout } = await runOrThrow({
      file: SYNC,
      args: ['--version'],
      clock,
      timeoutMs: ASK_MS,
    });
    return stdout.includes('(GNU coreutils)');
  } catch {
    return false;
  }
}

/** Waits until `folder` is on the disk, with what it links to. @throws PostgresError that is not known (S8) */
export async function syncWhole(
  { clock }: Pick<Parts, 'clock'>,
  folder: string,
  signal: AbortSignal,
  limits: ToolLimits = {},
): Promise<void> {
  const args = ['-f', folder, ...(await linkedParts(folder))];
  await runOrThrow({ file: SYNC, args, clock, signal, ...limits });
}
