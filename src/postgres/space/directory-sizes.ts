/** Divides the used space of a file system among known directories. `du` walks them, outside this process. */
import { readdir, realpath, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import type { Disk, SpaceHolder } from '../../protocol/resources.ts';
import { run } from '../exec/run.ts';

export type Directory = Pick<SpaceHolder, 'kind' | 'name'>;

/** The entries of `folder` whose names match. */
export async function entriesOf(
  kind: Directory['kind'],
  folder: string,
  pattern: RegExp,
): Promise<Directory[]> {
  const names = await readdir(folder).catch(() => []);
  return names.filter((one) => pattern.test(one)).map((one) => ({ kind, name: join(folder, one) }));
}

/**
 * Returns those that are on the disk, and the rest of its used space as `other`, largest first.
 * @param directories a file counts for the first one that contains it
 */
export async function directorySizes(
  clock: Clock,
  { mount, usedBytes }: Pick<Disk, 'mount' | 'usedBytes'>,
  directories: readonly Directory[],
): Promise<SpaceHolder[]> {
  const { dev } = await stat(mount);
  const kinds = new Map<string, Directory['kind']>();
  for (const { kind, name } of directories) {
    if ((await stat(name).catch(() => null))?.dev !== dev) continue;
    const path = await realpath(name);
    if (!kinds.has(path)) kinds.set(path, kind);
  }
  const holders: SpaceHolder[] = [];
  if (kinds.size > 0) {
    // Without a time limit, so that no second du starts on a hung disk. It exits with 1 if a file vanishes.
    const { stdout, exitCode } = await run({ file: 'du', args: ['-sxk', ...kinds.keys()], clock });
    if (exitCode === null || stdout === '') throw new Error('du has failed');
    for (const [, kilobytes, name = ''] of stdout.matchAll(/^(\d+)\t(.*)$/gm)) {
      const kind = kinds.get(name);
      if (kind !== undefined) holders.push({ kind, name, bytes: Number(kilobytes) * 1024 });
    }
  }
  const rest = Math.max(0, usedBytes - totalBytes(holders));
  return largestFirst([...holders, { kind: 'other', name: mount, bytes: rest }]);
}

export const totalBytes = (holders: readonly SpaceHolder[]): number =>
  holders.reduce((sum, { bytes }) => sum + bytes, 0);

export const largestFirst = <T extends { readonly bytes: number }>(all: readonly T[]): T[] =>
  all.toSorted((a, b) => b.bytes - a.bytes);
