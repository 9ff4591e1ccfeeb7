/** Finds mount points, which can be neither renamed nor removed, and other directories that cannot be renamed. */
import { randomUUID } from 'node:crypto';
import { mkdir, readFile, rename, rmdir } from 'node:fs/promises';
import { join } from 'node:path';

const REFUSALS = ['EXDEV', 'EPERM', 'EACCES', 'EBUSY'];

/**
 * Tries to rename a directory into `folder`, onto a directory that is not empty. That always fails, but the kernel
 * first reports what else forbids it, such as a lower layer of an overlayfs or a project quota.
 * @returns the error's code, or null if nothing is known to forbid the rename
 */
export async function renameRefusal(path: string, folder: string): Promise<string | null> {
  const target = join(folder, `.rename-trial.${randomUUID()}`);
  const content = join(target, 'content');
  try {
    await mkdir(target);
    await mkdir(content);
    const code = await rename(path, target).catch((error: NodeJS.ErrnoException) => error.code);
    return REFUSALS.find((one) => one === code) ?? null;
  } catch {
    return null;
  } finally {
    for (const made of [content, target]) await rmdir(made).catch(() => undefined);
  }
}

/** Also detects bind mounts from the same file system, as in containers. */
export async function isMountPoint(path: string): Promise<boolean> {
  return (await mountPoints()).includes(path);
}

/** A mount point below `folder`, which must be a real path, or null. */
export async function mountBelow(folder: string): Promise<string | null> {
  return (await mountPoints()).find((path) => path.startsWith(`${folder}/`)) ?? null;
}

/** Whether two real paths are on the same mount, as a rename between them requires. */
export async function onOneMount(one: string, other: string): Promise<boolean> {
  const points = await mountPoints();
  return mountOf(one, points) === mountOf(other, points);
}

/** The longest mount point that contains the path. */
export function mountOf(path: string, points: readonly string[]): string {
  const above = points.filter((point) => point === '/' || `${path}/`.startsWith(`${point}/`));
  return above.reduce((longest, point) => (point.length > longest.length ? point : longest), '/');
}

async function mountPoints(): Promise<readonly string[]> {
  const mounts = await readFile('/proc/self/mountinfo', 'utf8').catch(() => '');
  return mounts
    .split('\n')
    .map((line) =>
      (line.split(' ')[4] ?? '').replace(/\\([0-7]{3})/g, (_all, code: string) =>
        String.fromCharCode(Number.parseInt(code, 8)),
      ),
    );
}
