/** The primary's files for a standby, and what the standby builds from them, on directories that imitate pg_upgrade's. */
import {
  existsSync,
  globSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { crc32c, parseControlBytes } from '../../src/postgres/wal/controlbytes.ts';
import type { Journal } from '../../src/upgrade/journal.ts';
import { buildByLinks } from '../../src/upgrade/link.ts';
import { LINK_FILES, leaveLinkFiles, type Stopped } from '../../src/upgrade/link-files.ts';
import type { Conversion } from '../../src/upgrade/pg-upgrade.ts';

vi.mock('../../src/postgres/provision/syncfs.ts', () => ({
  withSyncfs: (_target: unknown, write: (flags: string[]) => unknown) => write(['--no-sync']),
}));

const CHECKPOINT = 0x3000028;
const CHECKPOINT_END = CHECKPOINT + 120;
const OLD = { system: 15, state: 2, lsn: CHECKPOINT, end: CHECKPOINT_END, timeline: 1, sums: 1 };
const CONTROL = 'global/pg_control.old';

function control(changes: Partial<typeof OLD> = {}): Buffer {
  const { system, state, lsn, end, timeline, sums } = { ...OLD, ...changes };
  const bytes = Buffer.alloc(8192);
  const words = { 0: system, 8: 1300, 16: state, 32: lsn, 48: timeline, 136: end, 252: sums };
  for (const [at, word] of Object.entries({ ...words, 228: 2 ** 20 }))
    bytes.writeUInt32LE(word, Number(at));
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, 288)), 288);
  return bytes;
}

function pages(...lsns: number[]): Buffer {
  const bytes = Buffer.alloc(8192 * lsns.length);
  for (const [index, lsn] of lsns.entries()) bytes.writeUInt32LE(lsn, index * 8192 + 4);
  return bytes;
}

type Files = Record<string, string | Buffer | null>;

function write(folder: string, files: Files): void {
  for (const [name, contents] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    if (contents !== null) writeFileSync(join(folder, name), contents);
  }
}

/** @param later what the primary has written by the time that the standby reads */
async function upgrade(standby: Files = {}, later: Files = {}, hasWal = true) {
  const root = mkdtempSync(join(tmpdir(), 'tenure-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [old, folder, dataDir] = [join(root, 'old'), join(root, 'new'), join(root, 'data')];
  const tables = { 20000: pages(9, 9, 0), '20000_fsm': 'primary', 20001: 'unlogged', 20002: 'new' };
  write(join(old, 'base/5'), tables);
  write(folder, {
    'global/pg_control': control({ system: 17, state: 1, lsn: 0x5000028 }),
    'pg_wal/000000010000000000000050': Buffer.alloc(2 ** 20, 1),
    'pg_replslot/feed/state': 'slot',
    'base/5/1259': 'catalog',
    'base/5/20001_init': 'init',
  });
  for (const name of Object.keys(tables)) {
    linkSync(join(old, 'base/5', name), join(folder, 'base/5', name));
    // The last one has changed while pg_upgrade ran.
    if (name !== '20002') utimesSync(join(old, 'base/5', name), 1, 1);
  }
  const parts = { log: vi.fn(), clock: { now: () => 0 } };
  const work = { parts, signal: new AbortController().signal, onProgress: () => undefined };
  const conversion = { ...work, folder, version: 17, inventory: { version: 15 } };
  const stopped = { folder: old, control: parseControlBytes(control()), atMs: 2000 };
  await leaveLinkFiles(conversion as unknown as Conversion, stopped as Stopped);
  write(folder, { 'base/5/1259': 'later', ...later });
  write(`${dataDir}.upgrade/15`, {
    [CONTROL]: control(),
    'base/5/1259': 'old catalog',
    'base/5/20000': pages(9, 9),
    'base/5/20000_vm': 'standby',
    'base/5/20001_init': 'old init',
    'base/5/20002': 'outdated',
    ...standby,
  });
  const ask = async (sql: string): Promise<string | null> => {
    const [, path, at, bytes] = /binary_file\('(.*)', (\d+), (\d+)/.exec(sql) ?? [];
    if (path === undefined) return hasWal ? 't' : 'f';
    if (!existsSync(join(folder, path))) return null;
    const rest = readFileSync(join(folder, path)).subarray(Number(at));
    return rest.subarray(0, Number(bytes)).toString('base64');
  };
  const releases = { former: { version: 15 }, target: { version: 17, system: '17' } };
  const journal = { dataDir, layout: {}, ...releases } as Journal;
  await buildByLinks(work as unknown as Conversion, journal, ask);
  return join(`${dataDir}.upgrade`, 'scratch');
}

it("links the standby's own forks, and copies the rest as it was before the primary served", async () => {
  const built = await upgrade({}, { 'base/5/20000': pages(9, 9, 0x5000100) });
  const files = globSync('{base,pg_replslot}/*/*', { cwd: built }).toSorted();
  const summary = (name: string) =>
    statSync(join(built, name)).nlink > 1 ? 'linked' : readFileSync(join(built, name), 'utf8');
  expect(files.map((name) => `${name} ${summary(name)}`)).toEqual([
    'base/5/1259 catalog',
    'base/5/20000 linked',
    'base/5/20000_vm linked',
    'base/5/20001_init init',
    'base/5/20002 new',
  ]);
  const wal = readFileSync(join(built, 'pg_wal/000000010000000000000050'));
  expect([wal.length, wal.lastIndexOf(1)]).toEqual([2 ** 20, 0x28 + 119]);
  expect(existsSync(join(built, 'standby.signal'))).toBe(true);
});

it.each<[string, Files, Files, RegExp]>([
  ['is behind', { [CONTROL]: control({ lsn: 40, end: 160 }) }, {}, /stopped at 0\/A0,/],
  ['is ahead', { [CONTROL]: control({ end: CHECKPOINT_END + 8 }) }, {}, /stopped at/],
  ['is on another timeline', { [CONTROL]: control({ timeline: 2 }) }, {}, /stopped at/],
  ['has crashed', { [CONTROL]: control({ state: 5 }) }, {}, /in archive recovery/],
  ['has other data', { [CONTROL]: control({ system: 14 }) }, {}, /lacks the old data/],
  ['has no checksums', { [CONTROL]: control({ sums: 0 }) }, {}, /data_checksums/],
  ['lacks a table', { 'base/5/20000': null }, {}, /lacks base\/5\/20000/],
  ['has lost a page', { 'base/5/20000': pages(9) }, {}, /has 8192 bytes/],
  ['has a further page', { 'base/5/20000': pages(9, 9, 0, 9) }, {}, /has 32768 bytes/],
  ['gets truncated files', {}, { [`${LINK_FILES}/contents`]: '' }, /damaged/],
  ['gets zeroed files', {}, { [`${LINK_FILES}/contents`]: pages(0, 0) }, /damaged/],
])('refuses a standby that %s', async (_what, standby, later, why) => {
  await expect(upgrade(standby, later)).rejects.toThrow(why);
});

it('refuses a standby that comes after the primary has removed the WAL', async () => {
  await expect(upgrade({}, {}, false)).rejects.toThrow(/removed the WAL/);
});
