/** Finds mount points, which can be neither renamed nor removed. */
import { readFile } from 'node:fs/promises';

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
