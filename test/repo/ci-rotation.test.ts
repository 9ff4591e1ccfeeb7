import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ROOT } from '../mutants/patch.ts';
import { MAIN_PATHS } from '../support/main-paths.ts';
import {
  ALTERNATING_FILES,
  CONSTANT_FILES,
  filesLeftOut,
  ROTATED_FILES,
} from '../support/rotation.ts';

const SHARES = ['1/6', '2/6', '3/6', '4/6', '5/6', '6/6'];

it.each(ROTATED_FILES)('%s exists, and runs in one of the six shares', (file) => {
  expect(existsSync(join(ROOT, file))).toBe(true);
  expect(MAIN_PATHS).not.toContain(file);
  expect(SHARES.filter((share) => !filesLeftOut(share).includes(file))).toHaveLength(1);
});

it.each([
  [6, CONSTANT_FILES],
  [3, ALTERNATING_FILES],
])('the files for %i shares exist and run in that many', (count, files) => {
  const runs = files.map((file) => SHARES.filter((share) => !filesLeftOut(share).includes(file)));
  expect(new Set(runs.map(({ length }) => length))).toEqual(new Set([count]));
  expect(files.filter((file) => !existsSync(join(ROOT, file)))).toEqual([]);
});

it.each([undefined, '1/1'])('the share %s leaves no file out', (share) => {
  expect(filesLeftOut(share)).toEqual([]);
});
