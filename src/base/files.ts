/** Files that are there completely or not at all, also after a power cut (S8). */
import {
  type FileHandle,
  lstat,
  mkdir,
  open,
  readFile,
  rename,
  rm,
  stat,
  unlink,
} from 'node:fs/promises';
import { dirname, join } from 'node:path';

/** Makes the entries of a folder durable: creations, renames, removals. */
export async function syncFolder(path: string): Promise<void> {
  await sync(path);
}

async function sync(path: string): Promise<void> {
  const handle = await open(path, 'r');
  try {
    await handle.sync();
  } finally {
    await handle.close();
  }
}

/** Temporary file, fsync, rename, fsync of the folder. `mode` is exact, whatever the umask. */
export async function writeAtomically(path: string, text: string, mode: number): Promise<void> {
  await replaceFile(path, text, mode);
  await syncFolder(dirname(path));
}

/**
 * An empty file, durable with one fsync: of the folder, as there is nothing in the file. Nothing happens to one
 * that is there. `mode` is exact, whatever the umask.
 */
export async function createEmpty(path: string, mode: number): Promise<void> {
  const handle = await open(path, 'a', mode);
  try {
    await handle.chmod(mode);
  } finally {
    await handle.close();
  }
  await syncFolder(dirname(path));
}

/** As {@link writeAtomically}, but the rename is only durable once the folder is synced. */
export async function replaceFile(path: string, text: string, mode: number): Promise<void> {
  await replace(path, text, mode, true);
}

/** Complete or not at all for whoever reads it now; after a power cut it may be empty, or the one before. */
export async function replaceForNow(path: string, text: string, mode: number): Promise<void> {
  await replace(path, text, mode, false);
}

async function replace(path: string, text: string, mode: number, durable: boolean): Promise<void> {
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
 * Writes only what differs. Returns whether it wrote.
 * @param write how; default: durably
 */
export async function writeIfChanged(
  path: string,
  text: string,
  mode: number,
  write = writeAtomically,
): Promise<boolean> {
  if ((await readIfThere(path)) === text) return false;
  await write(path, text, mode);
  return true;
}

/** Makes a file durable that {@link replaceForNow} has written, and its name. */
export async function syncFile(path: string): Promise<void> {
  await sync(path);
  await syncFolder(dirname(path));
}

/** Null when there is no such file. @throws any other error (S4) */
export async function readIfThere(path: string): Promise<string | null> {
  try {
    return await readFile(path, 'utf8');
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
}

/** Durable removal; returns whether there was anything. */
export async function removeIfThere(path: string): Promise<boolean> {
  try {
    await unlink(path);
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
  await syncFolder(dirname(path));
  return true;
}

export async function exists(path: string): Promise<boolean> {
  try {
    await lstat(path);
    return true;
  } catch (error) {
    if (isMissing(error)) return false;
    throw error;
  }
}

export function isMissing(error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException).code;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

/** 0640 where the data directory is readable by the group, else 0600 (C-6.5). */
export async function fileMode(dataDir: string): Promise<number> {
  try {
    return ((await stat(dataDir)).mode & 0o050) === 0o050 ? 0o640 : 0o600;
  } catch {
    return 0o600;
  }
}

/** Null when there is no such file. @throws any other error (S4) */
export async function modeIfThere(path: string): Promise<number | null> {
  try {
    return (await stat(path)).mode & 0o777;
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
}

/** The folder and its parents, only for us. */
export async function makePrivateFolder(path: string): Promise<void> {
  await mkdir(path, { recursive: true, mode: 0o700 });
}
