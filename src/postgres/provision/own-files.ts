/**
 * The member's own files in its data directory: configuration, certificates and logs. A major upgrade sets them aside,
 * so that the member's clone does not replace them with the primary's.
 */

import { constants } from 'node:fs';
import {
  access,
  chmod,
  copyFile,
  link,
  lstat,
  mkdir,
  readdir,
  readlink,
  rename,
  rm,
  symlink,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import { messageOf } from '../../base/errors.ts';
import { exists, syncFile, syncFolder } from '../../base/files.ts';
import type { Log } from '../../base/log/log.ts';
import { isNonClusterEntry } from './swap.ts';

/** Up to NEWEST_VERSION. */
const CLUSTER_ENTRY =
  /^(?:base|global|PG_VERSION|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact))$/;
const SERVER_FILE =
  /^(?:postmaster\..*|.*\.signal|(?:backup_label|tablespace_map|backup_manifest).*|current_logfiles|pg_upgrade_output\.d)$/;

const LARGEST_COPY_BYTES = 1024 ** 2;

export const savedFolder = (dataDir: string): string => `${dataDir}.own-files`;

export async function ownFilesIn(folder: string): Promise<string[]> {
  return (await readdir(folder)).filter(
    (name) => !CLUSTER_ENTRY.test(name) && !SERVER_FILE.test(name) && !isNonClusterEntry(name),
  );
}

/** The first of the member's own files that this user may not read, or null. */
export async function unreadableOwnFile(folder: string, names?: string[]): Promise<string | null> {
  for (const name of names ?? (await ownFilesIn(folder))) {
    const path = join(folder, name);
    // A log file may have been deleted meanwhile.
    const entry = await lstat(path).catch(() => null);
    if (entry === null || entry.isSymbolicLink()) continue;
    if (!(await succeeds(access(path, constants.R_OK)))) return path;
    const below = entry.isDirectory() ? await unreadableOwnFile(path, await readdir(path)) : null;
    if (below !== null) return below;
  }
  return null;
}

/**
 * Files that are still saved stay as they are, because the member has not run with them since. An entry that cannot be
 * copied is left out, because the upgrade is committed by now and a rollback may need this member.
 */
export async function saveOwnFiles(
  dataDir: string,
  from: string,
  names: readonly string[],
  log: Log,
): Promise<void> {
  const saved = savedFolder(dataDir);
  if (await exists(saved)) return;
  const partial = `${saved}.tmp`;
  await rm(partial, { recursive: true, force: true });
  await mkdir(partial, { mode: 0o700 });
  for (const name of names)
    try {
      await copyEntries(from, partial, [name]);
    } catch (error) {
      await rm(join(partial, name), { recursive: true, force: true });
      log('warning', `the clone will not have this member's ${name}: ${messageOf(error)}`);
    }
  await rename(partial, saved);
  await syncFolder(dirname(saved));
}

/** Puts the saved files, if there are any, into a clone that has not started yet. */
export async function restoreOwnFiles(dataDir: string, clone: string): Promise<void> {
  const saved = savedFolder(dataDir);
  if (await exists(saved)) await copyEntries(saved, clone, await readdir(saved));
}

export async function discardOwnFiles(dataDir: string, log?: Log): Promise<void> {
  // A partly deleted folder must not be restored.
  const saved = savedFolder(dataDir);
  const partial = `${saved}.tmp`;
  if (await exists(saved)) {
    log?.('info', `deleting ${saved}`);
    await rename(saved, partial);
  }
  await syncFolder(dirname(saved));
  await rm(partial, { recursive: true, force: true });
}

/** Replaces these entries of `to`. */
export async function copyEntries(
  from: string,
  to: string,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    await rm(join(to, name), { recursive: true, force: true });
    await copyTree(join(from, name), join(to, name));
  }
  await syncFolder(to);
}

export async function copyDurably(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await syncFile(to);
}

async function copyTree(from: string, to: string): Promise<void> {
  const entry = await lstat(from);
  if (entry.isSymbolicLink()) await symlink(await readlink(from), to);
  else if (entry.isDirectory()) {
    await mkdir(to, { mode: entry.mode | 0o700 });
    for (const name of await readdir(from)) await copyTree(join(from, name), join(to, name));
    await syncFolder(to);
  } else if (entry.isFile()) {
    // The kernel may forbid a link to another user's file.
    if (isLinked(from, entry.size) && (await succeeds(link(from, to)))) return;
    await copyDurably(from, to);
    // PostgreSQL accepts group access to a key only if root owns it.
    if (entry.uid !== process.getuid?.()) await chmod(to, 0o600);
  }
}

/**
 * A hard link takes no time or space, whatever the size of a log directory. Other files are copied, because an edit
 * must not reach the data that are kept for a rollback.
 */
function isLinked(path: string, bytes: number): boolean {
  return bytes > LARGEST_COPY_BYTES || /\.(?:log|csv)$/.test(path);
}
