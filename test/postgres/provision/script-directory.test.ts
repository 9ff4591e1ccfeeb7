/** Restore scripts that create the data directory, and those that rely on finding it. */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import type { Places } from '../../../src/postgres/options.ts';
import { runMethod } from '../../../src/postgres/provision/methods.ts';

let folder: string;
let dataDir: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-script.'));
  dataDir = join(folder, 'data');
  mkdirSync(dataDir, { mode: 0o700 });
  mkdirSync(join(folder, 'base', 'base'), { recursive: true });
  writeFileSync(join(folder, 'base', 'PG_VERSION'), '15');
});
afterEach(() => rmSync(folder, { recursive: true }));

const runs = (): number => readFileSync(join(folder, 'runs'), 'utf8').length;
function restore(script: string): Promise<void> {
  const command = `sh -ec 'cd ${folder}; echo >> runs; ${script}'`;
  return runMethod(
    { clock: new RealClock(), places: { dataDir } as Places, log: () => undefined },
    { name: 'restore', command, options: {}, noParameters: true, keepData: false },
    [],
    { signal: new AbortController().signal, limits: { stallMs: 20_000 }, onLine: () => undefined },
  );
}

it.each([
  ['cd data; cp -r ../base/* .', 1],
  ['mkdir -m 755 $PWD/data; cp -r base/* data', 2],
  ['cp -r base data', 1],
  ['mv base data', 1],
])('restores with "%s"', async (script, count) => {
  await restore(script);
  expect(readdirSync(dataDir)).toEqual(['PG_VERSION', 'base']);
  expect(statSync(dataDir).mode & 0o777).toBe(0o700);
  expect(runs()).toBe(count);
});

it.each([
  ['echo the backup does not exist >&2; exit 1', 1, []],
  ['touch data/kept; mkdir $PWD/data', 1, ['kept']],
  ['mkdir $PWD/base', 1, []],
  ['mkdir $PWD/data/a/b', 1, []],
  ['mkdir $PWD/data; exit 1', 2, []],
  ['echo data directory already exists; exit 1', 2, []],
])('keeps the directory when "%s" fails', async (script, count, left) => {
  await expect(restore(script)).rejects.toThrow('exit code 1');
  expect(readdirSync(dataDir)).toEqual(left);
  expect(runs()).toBe(count);
});

it('never removes a link to the directory', async () => {
  dataDir = join(folder, 'link');
  symlinkSync('data', dataDir);
  await expect(restore('mkdir $PWD/link')).rejects.toThrow('mkdir');
  expect(readlinkSync(dataDir)).toBe('data');
});
