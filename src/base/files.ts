/** File helpers, including atomic writes that survive a power failure (rule S8). */

import {
  type FileHandle,
  lstat,
  mkdir,
  mkdtemp,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  symlink,
  unlink,
} from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';

/** Makes the entries of a folder durable: creations, renames, removals. */
export async function syncFolder(path: string): Promise<void> {
  await using handle = await open(path, 'r');
  await handle.sync();
}

/** Temporary file, fsync, rename, fsync of the folder. `mode` is exact, whatever the umask. */
export async function writeAtomically(
  path: string,
  text: string | Buffer,
  mode: number,
): Promise<void> {
  await replaceFile(path, text, mode);
  await syncFolder(dirname(path));
}

/**
 * Creates an empty file durably, which needs only an fsync of the folder. An existing file keeps its
 * content. `mode` is exact, whatever the umask.
 */
export async function createEmpty(path: string, mode: number): Promise<void> {
  await using handle = await open(path, 'a', mode);
  await handle.chmod(mode);
  await syncFolder(dirname(path));
}

/** As {@link writeAtomically}, but the rename is only durable once the folder is synced. */
export function replaceFile(path: string, text: string | Buffer, mode: number): Promise<void> {
  return replace(path, text, mode, true);
}

/**
 * Replaces a file atomically, without fsync. After a power failure it may be empty or have its old content.
 */
export async function replaceWithoutSync(path: string, text: string, mode: number): Promise<void> {
  await replace(path, text, mode, false);
}

async function replace(
  path: string,
  text: string | Buffer,
  mode: number,
  durable: boolean,
): Promise<void> {
  const temporary = join(dirname(path), `.${process.pid}.${counter++}.tenure-new`);
  let handle: FileHandle | null = null;
  try {
    handle = await open(temporary, 'w', mode);
    // The process's umask has cut the mode given to open.
    await handle.chmod(mode);
    await handle.writeFile(text);
    if (durable) await handle.sync();
    await handle.close();
    handle = null;
    await rename(temporary, path);
  } catch (error) {
    await handle?.close().catch(() => undefined);
    await rm(temporary, { force: true }).catch(() => undefined);
    throw error;
  }
}
let counter = 0;

/**
 * Points a symbolic link at `target` atomically. That is only durable once its folder is synced.
 * @param temporary a path on the same file system, where a link that a crash leaves does no harm
 */
export async function replaceLink(link: string, target: string, temporary: string): Promise<void> {
  await rm(temporary, { force: true });
  await symlink(target, temporary);
  await rename(temporary, link);
}

/**
 * Writes the file only if its content differs, and returns whether it did.
 * @param write the way to write; durable by default
 */
export async function writeIfChanged(
  path: string,
  text: string,
  mode: number,
  write: typeof replaceWithoutSync = writeAtomically,
): Promise<boolean> {
  if ((await readIfThere(path)) === text) return false;
  await write(path, text, mode);
  return true;
}

/** Makes a file that {@link replaceWithoutSync} has written durable, with its directory entry. */
export async function syncFile(path: string): Promise<void> {
  await using handle = await open(path, 'r');
  await handle.sync();
  await syncFolder(dirname(path));
}

/** Null when there is no such file. @throws any other error (S4) */
export async function readIfThere(path: string): Promise<string | null> {
  return await readFile(path, 'utf8').catch(unlessMissing);
}

/** Empty when there is no such folder. @throws any other error (S4) */
export async function entriesOf(folder: string): Promise<string[]> {
  return (await readdir(folder).catch(unlessMissing)) ?? [];
}

/** Durable removal; returns whether there was anything. */
export async function removeIfThere(path: string): Promise<boolean> {
  if ((await unlink(path).catch(unlessMissing)) === null) return false;
  await syncFolder(dirname(path));
  return true;
}

export async function exists(path: string): Promise<boolean> {
  return (await lstat(path).catch(unlessMissing)) !== null;
}

/** For `catch`: null if the file is missing. @throws any other error (S4) */
export function unlessMissing(error: unknown): null {
  if (isMissing(error)) return null;
  throw error;
}

export function isMissing(error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException).code;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

/** Returns 0640 if the group can read the data directory, otherwise 0600, as PostgreSQL does. */
export async function fileMode(dataDir: string): Promise<number> {
  const { mode } = await stat(dataDir).catch(() => ({ mode: 0 }));
  return (mode & 0o050) === 0o050 ? 0o640 : 0o600;
}

/** Null when there is no such file. @throws any other error (S4) */
export async function modeIfThere(path: string): Promise<number | null> {
  return await stat(path).then(({ mode }) => mode & 0o777, unlessMissing);
}

/**
 * A new folder with mode 0700, which `await using` deletes with its content. Node's `mkdtempDisposable` fails in a
 * process whose working directory has been deleted, as a replaced data directory is.
 */
export async function temporaryFolder(
  prefix: string,
  parent = tmpdir(),
): Promise<AsyncDisposable & { readonly path: string }> {
  const path = await mkdtemp(join(parent, prefix));
  return { path, [Symbol.asyncDispose]: () => rm(path, { recursive: true, force: true }) };
}

/** Creates a folder and its parents with mode 0700. */
export async function makePrivateFolder(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
}

/** Durably writes a file for the owner alone, and creates its folder. Null removes the file. */
export async function writePrivate(path: string, text: string | null): Promise<void> {
  await makePrivateFolder(dirname(path));
  await (text === null ? removeIfThere(path) : writeAtomically(path, text, 0o600));
}
