/** Where a copy is built when the data directory cannot change places with one in the state directory. */
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Places } from '../../../src/postgres/options.ts';
import { Markers, newIncarnation } from '../../../src/postgres/provision/markers.ts';
import { mountOf } from '../../../src/postgres/provision/mounts.ts';
import {
  finishSwap,
  folderForCopy,
  removeLeftovers,
} from '../../../src/postgres/provision/swap.ts';

const system = vi.hoisted(() => ({
  mounts: [] as string[],
  locked: '',
  unmovable: /^$/,
  code: '',
}));
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const lines = (): string => system.mounts.map((path) => `1 2 8:1 / ${path} rw - ext4`).join('\n');
  return {
    ...real,
    readFile: async (...how: Parameters<typeof real.readFile>) =>
      how[0] === '/proc/self/mountinfo' ? lines() : await real.readFile(...how),
    rename: async (...how: Parameters<typeof real.rename>) => {
      if (system.unmovable.test(String(how[0])))
        throw Object.assign(new Error(`${system.code}: rename`), { code: system.code });
      await real.rename(...how);
    },
    // Tests may run as root, who may write anywhere.
    access: async (...how: Parameters<typeof real.access>) => {
      if (how[0] === system.locked) throw new Error('EACCES');
      await real.access(...how);
    },
  };
});

const LIFE = newIncarnation();
let folder: string;
let places: Places;

beforeEach(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'tenure-volumes.')));
  const dataDir = join(folder, 'data', 'pg');
  mkdirSync(join(dataDir, 'global'), { recursive: true });
  writeFileSync(join(dataDir, 'global', 'pg_control'), '');
  places = { dataDir, stateDir: join(folder, 'state', 'tenure') } as Places;
  system.mounts = ['/'];
  system.locked = '';
  system.unmovable = /^$/;
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const beside = () => join(places.stateDir, `clone.${LIFE}`);
const inside = () => join(places.dataDir, `clone.${LIFE}`);

test('in the state directory where both are in one place', async () => {
  expect(await folderForCopy(places, LIFE)).toBe(beside());
  system.mounts = ['/', folder, join(folder, 'else')];
  expect(await folderForCopy(places, LIFE)).toBe(beside());
});

test('inside of the data directory where the two are volumes of one device', async () => {
  system.mounts = ['/', join(folder, 'data'), join(folder, 'state')];
  expect(await folderForCopy(places, LIFE)).toBe(inside());
});

test('inside the data directory if its parent belongs to another user', async () => {
  system.locked = join(folder, 'data');
  expect(await folderForCopy(places, LIFE)).toBe(inside());
});

test('inside the data directory if the file system refuses to rename it', async () => {
  Object.assign(system, { unmovable: /pg$/, code: 'EXDEV' });
  expect(await folderForCopy(places, LIFE)).toBe(inside());
  expect(readdirSync(places.stateDir)).toEqual([]);
});

/** Swaps a finished copy in, and tells whose files the data directory then has. */
async function swap(copy: string) {
  const files = ['global/pg_control', 'base/1', 'pg_wal/1'];
  for (const [root, whose] of [
    [places.dataDir, 'old'],
    [copy, 'new'],
  ] as const)
    for (const file of files) {
      mkdirSync(join(root, file, '..'), { recursive: true });
      writeFileSync(join(root, file), whose);
    }
  const markers = new Markers(places.stateDir);
  const marker = {
    kind: 'clone',
    startedAt: '',
    from: null,
    folder: copy,
    swapping: true,
    incarnation: LIFE,
    replaces: null,
  } as const;
  await markers.begin(marker);
  const error = await finishSwap(places, markers, marker).then(() => null, String);
  await removeLeftovers(places, () => undefined);
  expect(readdirSync(places.dataDir).sort()).toEqual(['base', 'global', 'pg_wal']);
  const data = [...new Set(files.map((file) => readFileSync(join(places.dataDir, file), 'utf8')))];
  return { error, data, marker: await markers.read(), incarnation: await markers.incarnation() };
}

test.each([
  ['the data directory', beside, /pg$/, 'EXDEV'],
  ['the copy', beside, /clone\.[^/]+$/, 'EXDEV'],
  ['an old entry', inside, /pg\/pg_wal$/, 'EACCES'],
])('a swap is undone if %s cannot be renamed', async (_what, copy, unmovable, code) => {
  Object.assign(system, { unmovable, code });
  expect(await swap(copy())).toEqual({
    error: expect.stringMatching(`${code}.*the data directory is unchanged`),
    data: ['old'],
    marker: null,
    incarnation: null,
  });
});

test('old entries in a lower layer of an overlayfs are deleted in place', async () => {
  Object.assign(system, { unmovable: /pg\/(global|base)$/, code: 'EXDEV' });
  expect(await swap(inside())).toEqual({
    error: null,
    data: ['new'],
    marker: null,
    incarnation: LIFE,
  });
});

test.each([
  ['/srv/data/pg', '/srv/data'],
  ['/srv/data', '/srv/data'],
  ['/srv/database', '/srv'],
  ['/home', '/'],
])('%s is on %s', (path, point) => {
  expect(mountOf(path, ['/', '/srv', '/srv/data', '/srv/data/pg/x'])).toBe(point);
});
