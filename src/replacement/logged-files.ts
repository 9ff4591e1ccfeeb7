/** Renames and deletions with a log line each, so that an operator can trace where a member's data went. */
import { readFile, rename, rm, rmdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { exists, syncFolder, unlessMissing } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { removeTree } from '../base/remove-tree.ts';
import { controlPath, parseControlBytes } from '../postgres/wal/controlbytes.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';

export async function renamePath(from: string, to: string, log: Log): Promise<void> {
  await rename(from, to);
  log('info', `renamed ${from} to ${to}`);
}

/** The rename is durable. */
export async function renameIfThere(from: string, to: string, log: Log): Promise<void> {
  if (!(await exists(from))) return;
  await renamePath(from, to, log);
  await syncFolder(dirname(to));
}

/** @returns whether the file or link existed @throws Error it is a directory */
export function deleteFile(path: string, log: Log): Promise<boolean> {
  return deletePath(path, log, () => rm(path, { force: true }));
}

export async function deleteTree(path: string, log: Log): Promise<void> {
  await deletePath(path, log, () => removeTree(path));
}

export async function deleteIfEmpty(folder: string, log: Log): Promise<void> {
  await rmdir(folder).then(
    () => log('info', `deleted the empty directory ${folder}`),
    () => undefined,
  );
}

/** Logs first, because a deletion may take long or be interrupted. */
async function deletePath(path: string, log: Log, remove: () => Promise<void>): Promise<boolean> {
  if (!(await exists(path))) return false;
  log('info', `deleting ${path}`);
  await remove();
  return true;
}

/** PostgreSQL does not start while pg_control has this name. pg_upgrade uses the same one. */
export const disabledControl = (folder: string): string => `${controlPath(folder)}.old`;

/** Null: it is missing or damaged. */
export async function readDisabledControl(folder: string): Promise<ControlData | null> {
  const bytes = await readFile(disabledControl(folder)).catch(unlessMissing);
  return bytes && parseControlBytes(bytes);
}

/** Keeps PostgreSQL from starting in the folder. */
export async function disable(folder: string, log: Log): Promise<void> {
  await renameIfThere(controlPath(folder), disabledControl(folder), log);
}

export async function enable(folder: string, log: Log): Promise<void> {
  await renameIfThere(disabledControl(folder), controlPath(folder), log);
}
