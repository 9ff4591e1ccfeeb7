/** Reads the files that pg_hba.conf refers to. */
import { readdir, readFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { withRejectLines } from './client-networks.ts';
import type { HbaFiles } from './hba.ts';

export const hbaFiles: HbaFiles = {
  text: async (path) =>
    await readFile(path, 'utf8').then(
      (text) => withRejectLines(text, []),
      () => null,
    ),
  names: async (folder) => {
    const names = await readdir(folder).catch(() => []);
    return names
      .filter((name) => name.endsWith('.conf') && !name.startsWith('.'))
      .sort()
      .map((name) => join(folder, name));
  },
  resolve: (from, name) => resolve(dirname(from), name),
};
