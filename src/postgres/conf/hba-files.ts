/** Reads the files that pg_hba.conf refers to. */

import { readFile } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { withRejectLines } from './client-networks.ts';
import type { HbaFiles } from './hba.ts';
import { filesIn } from './included.ts';

export const hbaFiles: HbaFiles = {
  text: async (path) =>
    await readFile(path, 'utf8').then(
      (text) => withRejectLines(text, []),
      () => null,
    ),
  names: filesIn,
  resolve: (from, name) => resolve(dirname(from), name),
};
