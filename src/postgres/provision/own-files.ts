/**
 * The member's own files in its data directory: configuration, certificates and logs. A major upgrade sets them aside,
 * so that the member's clone does not replace them with the primary's.
 */
import {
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
import { exists, syncFile, syncFolder } from '../../base/files.ts';
import { isNonClusterEntry } from './swap.ts';

/** Up to NEWEST_VERSION. */
const CLUSTER_ENTRY =
  /^(?:base|global|PG_VERSION|pg_(?:commit_ts|dynshmem|logical|multixact|notify|replslot|serial|snapshots|stat|stat_tmp|subtrans|tblspc|twophase|wal|xact))$/;
const SERVER_FILE =
  /^(?:postmaster\..*|.*\.signal|(?:backup_label|tablespace_map|backup_manifest).*|current_logfiles|pg_upgrade_output\.d)$/;

const savedFolder = (dataDir: string): string => `${dataDir}.own-files`;

export async function ownFilesIn(folder: string): Promise<string[]> {
  return (await readdir(folder)).filter(
    (name) => !CLUSTER_ENTRY.test(name) && !SERVER_FILE.test(name) && !isNonClusterEntry(name),
  );
}

/** Files that are still saved stay as they are, because the member has not run with them since. */
export async function saveOwnFiles(
  dataDir: string,
  from: string,
  names: readonly string[],
): Promise<void> {
  const saved = savedFolder(dataDir);
  if (await exists(saved)) return;
  const partial = `${saved}.tmp`;
  await rm(partial, { recursive: true, force: true });
  await mkdir(partial, { mode: 0o700 });
  await copyEntries(from, partial, names);
  await rename(partial, saved);
  await syncFolder(dirname(saved));
}

/** Puts the saved files, if there are any, into a clone that has not started yet. */
export async function restoreOwnFiles(dataDir: string, clone: string): Promise<void> {
  const saved = savedFolder(dataDir);
  if (await exists(saved)) await copyEntries(saved, clone, await readdir(saved));
}

export async function discardOwnFiles(dataDir: string): Promise<void> {
  // A partly deleted folder must not be restored.
  const saved = savedFolder(dataDir);
  const partial = `${saved}.tmp`;
  if (await exists(saved)) await rename(saved, partial);
  await rm(partial, { recursive: true, force: true });
}

/** Replaces these entries of `to`. */
export async function copyEntries(
  from: string,
  to: string,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    const [source, target] = [join(from, name), join(to, name)];
    await rm(target, { recursive: true, force: true });
    // The daemon changes some of these files in place, and the originals are needed if the upgrade is undone.
    if ((await lstat(source)).isFile()) await copyDurably(source, target);
    else await linkTree(source, target);
  }
  await syncFolder(to);
}

export async function copyDurably(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await syncFile(to);
}

/** Hard links take no time or space, whatever the size of a log directory. */
async function linkTree(from: string, to: string): Promise<void> {
  const entry = await lstat(from);
  if (entry.isSymbolicLink()) await symlink(await readlink(from), to);
  // The kernel may forbid a link to another user's file.
  else if (entry.isFile()) await link(from, to).catch(() => copyDurably(from, to));
  else if (entry.isDirectory()) {
    await mkdir(to, { mode: entry.mode });
    for (const name of await readdir(from)) await linkTree(join(from, name), join(to, name));
    await syncFolder(to);
  }
}
