/** Gives directories small file systems of their own, which only the lab's processes see. */
import { mkdirSync, readFileSync, statfsSync } from 'node:fs';
import { execa } from 'execa';
import { type Lab, waitFor } from '../support/lab/index.ts';

export const OWN_MOUNTS = ['--user', '--map-current-user', '--keep-caps', '--mount'];

export const canMount = !(
  await execa({ reject: false })`unshare ${OWN_MOUNTS} mount -t tmpfs tmpfs /mnt`
).failed;

export type SmallDisks = Awaited<ReturnType<typeof smallDisks>>;

export async function smallDisks(lab: Lab, megabytes: number, folders: readonly string[]) {
  for (const folder of folders) mkdirSync(folder, { recursive: true });
  const script = `for d; do mount -t tmpfs -o size=${megabytes}m,mode=0700 tmpfs "$d" || exit; done; echo mounted; exec sleep infinity`;
  const spawn = lab.spawn.bind(lab);
  const holder = await spawn(['unshare', ...OWN_MOUNTS, 'sh', '-c', script, 'sh', ...folders], {
    name: 'mounts',
    cwd: lab.path('mounts'),
  });
  await waitFor('the mounts', 30_000, () => readFileSync(holder.log, 'utf8').includes('mounted'));
  const enter = ['nsenter', '-t', String(holder.pid), '-U', '-m', '--preserve-credentials'];
  lab.spawn = (command, options) =>
    spawn([...enter, 'env', '-C', options.cwd, ...command], options);
  /** The path under which the test sees a file. */
  const path = (inside: string): string => `/proc/${holder.pid}/root${inside}`;
  const free = (folder: string): number => {
    const { bavail, bsize } = statfsSync(path(folder));
    return bavail * bsize;
  };
  return {
    path,
    free,
    /** Takes all space but `leftMegabytes` at once. @returns the file's path for the test */
    async fill(folder: string, leftMegabytes: number, name = 'filler'): Promise<string> {
      const file = `${path(folder)}/${name}`;
      const allocate = () =>
        execa({ reject: false })`fallocate -l ${free(folder) - leftMegabytes * 1024 ** 2} ${file}`;
      // Another process may take a page first.
      await waitFor(`${file} to be allocated`, 30_000, async () => !(await allocate()).failed);
      return file;
    },
  };
}
