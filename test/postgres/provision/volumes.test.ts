/** Where a copy is built when the data directory cannot change places with one in the state directory. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import type { Places } from '../../../src/postgres/options.ts';
import { newIncarnation } from '../../../src/postgres/provision/markers.ts';
import { mountOf } from '../../../src/postgres/provision/mounts.ts';
import { folderForCopy } from '../../../src/postgres/provision/swap.ts';

const system = vi.hoisted(() => ({ mounts: [] as string[], locked: '' }));
vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const lines = (): string => system.mounts.map((path) => `1 2 8:1 / ${path} rw - ext4`).join('\n');
  return {
    ...real,
    readFile: async (...how: Parameters<typeof real.readFile>) =>
      how[0] === '/proc/self/mountinfo' ? lines() : await real.readFile(...how),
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

test.each([
  ['/srv/data/pg', '/srv/data'],
  ['/srv/data', '/srv/data'],
  ['/srv/database', '/srv'],
  ['/home', '/'],
])('%s is on %s', (path, point) => {
  expect(mountOf(path, ['/', '/srv', '/srv/data', '/srv/data/pg/x'])).toBe(point);
});
