import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { temporaryFolder } from '../../src/base/files.ts';
import { restoreList } from '../../src/importer/restore-list.ts';

it('loses no entry when its reader starts late', async () => {
  await using scratch = await temporaryFolder('tenure-import-');
  const file = join(scratch.path, 'contents');
  const lines = Array.from({ length: 5000 }, (_, n) => `${n}; 1259 ${n} TABLE public t${n} app\n`);
  await writeFile(file, lines.join(''));
  const list = restoreList(file, { objects: new Set(), members: new Set() });
  // An eager reader would pass over the file meanwhile.
  for (let turn = 0; turn < 20; turn += 1) await readFile(file);
  const read: string[] = [];
  for await (const line of list) read.push(line);
  expect(read).toEqual(lines);
});
