import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import { compareFileSizes } from '../../../src/postgres/damage/file-sizes.ts';
import type { Places } from '../../../src/postgres/options.ts';

it('names the lost pages of files that have shrunk or vanished, until they have been checked', async () => {
  const root = mkdtempSync(join(tmpdir(), 'file sizes-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const places = { dataDir: root, stateDir: root } as Places;
  const resize = (file: string, pages: number): void => {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), '', { flag: 'a' });
    truncateSync(join(root, file), pages * 8192);
  };
  const hints = async (fails = false): Promise<string[]> => {
    const found: string[] = [];
    const check = async ({
      places,
    }: {
      places: readonly { file: string; block: number | null }[];
    }) => {
      if (fails) throw new Error('unknown');
      found.push(...places.map(({ file, block }) => `${file} ${block}`));
    };
    await compareFileSizes({ places, clock }, check, new AbortController().signal);
    return found;
  };
  const space = 'pg_tblspc/7/PG_15_202209061/5/9';
  for (const file of [
    'base/5/1',
    'base/5/1.1',
    'base/5/12',
    'base/5/12_fsm',
    'base/5/t3_4',
    'base/5/2',
    space,
  ])
    resize(file, 10);
  resize('global/1262', 1);
  expect(await hints()).toEqual([]);

  for (const file of ['base/5/1.1', 'base/5/12_fsm', 'base/5/t3_4', space]) resize(file, 9);
  resize('base/5/12', 4);
  resize('base/5/2', 20);
  resize('base/5/11', 3);
  rmSync(join(root, 'global/1262'));
  await expect(hints(true)).rejects.toThrow('unknown');
  expect(await hints()).toEqual([
    'base/5/1 131081',
    'base/5/12 4',
    'base/5/12 7',
    'base/5/12 9',
    'global/1262 0',
    `${space} 9`,
  ]);
  expect(await hints()).toEqual([]);
});
