/** Where file systems, folders and files are mounted: none of these can be renamed or removed. */
import { readFile } from 'node:fs/promises';

/** Also of a folder that is mounted from the same file system, as containers do. */
export async function isMountPoint(path: string): Promise<boolean> {
  return (await mountPoints()).includes(path);
}

/** A mount point somewhere below the folder, which is given by its real path; null: there is none. */
export async function mountBelow(folder: string): Promise<string | null> {
  return (await mountPoints()).find((path) => path.startsWith(`${folder}/`)) ?? null;
}

/** Whether a folder can be renamed from one of these folders into the other, given by their real paths. */
export async function onOneMount(one: string, other: string): Promise<boolean> {
  const points = await mountPoints();
  return mountOf(one, points) === mountOf(other, points);
}

/** The mount point that has this path: the longest one above it. */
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
