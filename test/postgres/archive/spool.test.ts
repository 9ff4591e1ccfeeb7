/** The archive spool with real files and real shell commands, without a server. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { RealClock } from '../../../src/base/clock.ts';
import { archiveReportOf, mergeRanges } from '../../../src/core/model/archive.ts';
import {
  collectAncestors,
  saveOrphanedWal,
  setAside,
} from '../../../src/postgres/archive/collect.ts';
import { localTarget } from '../../../src/postgres/archive/commands.ts';
import { ArchiveKnowledge } from '../../../src/postgres/archive/knowledge.ts';
import { SpoolSender } from '../../../src/postgres/archive/sender.ts';
import { Spool } from '../../../src/postgres/archive/spool.ts';
import { archivedRange, changeMark, marked } from '../../../src/postgres/archive/wal-files.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';

const SIZE = 2 ** 20;
const name = (number: number) => segmentName(1, number * SIZE, SIZE);
const NAMES = [1, 2, 3].map(name);

function segment(number: number) {
  const bytes = Buffer.alloc(SIZE);
  bytes.writeBigUInt64LE(BigInt(number * SIZE), 8);
  bytes.writeBigUInt64LE(77n, 24);
  return bytes;
}

/** Three segments wait for the archive. */
function scene(archive_command: string, recoveryConf = {}) {
  const root = mkdtempSync(join(tmpdir(), 'spool-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [wal, archive] = [join(root, 'data', 'pg_wal'), join(root, 'archive')];
  for (const folder of [join(wal, 'archive_status'), archive])
    mkdirSync(folder, { recursive: true });
  for (const number of [1, 2, 3]) {
    writeFileSync(join(wal, name(number)), segment(number));
    writeFileSync(join(wal, 'archive_status', `${name(number)}.ready`), '');
  }
  const said: string[] = [];
  const parts = {
    places: { wal, dataDir: join(root, 'data'), stateDir: join(root, "the node's $state") },
    configuration: {
      recoveryCommands: {},
      settings: { parameters: { archive_command }, recoveryConf },
    },
    clock: new RealClock(),
    log: (level: string, text: string) => said.push(`${level}: ${text}`),
  } as unknown as Parts;
  const spool = new Spool(parts.places.stateDir, '77');
  const state = {
    parts,
    spool,
    knowledge: new ArchiveKnowledge('', '77'),
    segmentSize: SIZE,
    inherited: new Set<string>(),
  };
  const sender = new SpoolSender(state, {
    isDue: () => true,
    isPrimary: () => false,
    signal: new AbortController().signal,
  });
  return { wal, archive, said, spool, state, sender };
}

it('keeps a segment that the archive has with other contents, and archives those behind it', async () => {
  const { archive, said, spool, state, sender } = scene('set -C; cat %p > ../archive/%f', {
    restore_command: 'cp ../archive/%f %p',
  });
  writeFileSync(join(archive, name(1)), 'half a file');
  writeFileSync(join(archive, name(2)), segment(2));
  await setAside(state, NAMES);
  await sender.round();
  expect(await spool.names()).toEqual([name(1)]);
  expect(readFileSync(join(archive, name(3))).equals(segment(3))).toBe(true);
  expect(said.at(-1)).toContain(`error: cannot archive ${name(1)}: the archive has other contents`);
  expect(state.knowledge.report.archived).toEqual([[1, 2 * SIZE, 4 * SIZE]]);
});

it('without room, moves what recovery does not need and archives the rest at once', async () => {
  const { wal, archive, spool, state } = scene('cp %p ../archive/%f');
  spool.room = async () => 0;
  await setAside(state, NAMES, { movableBefore: 3.5 * SIZE });
  expect(await spool.names()).toEqual([name(1), name(2)]);
  expect(readdirSync(archive)).toEqual([name(3)]);
  expect(readdirSync(wal)).toEqual([name(3), 'archive_status']);
});

it('without room and without an archive, refuses and leaves the files as they are', async () => {
  const { wal, spool, state } = scene('false');
  spool.room = async () => 0;
  await expect(setAside(state, NAMES)).rejects.toThrow(/neither saved .* nor archived/);
  expect(await marked(wal, 'ready')).toEqual(NAMES);
});

it('without room before a rewind, leaves pg_wal whole and accepts what the archive has', async () => {
  const { wal, archive, spool, state } = scene('test ! -f ../archive/%f && cp %p ../archive/%f');
  spool.room = async () => 0;
  writeFileSync(join(archive, name(1)), segment(1));
  await setAside(state, NAMES, { movableBefore: 3.5 * SIZE, moveLast: true });
  expect(readdirSync(archive)).toEqual(NAMES);
  expect(readdirSync(wal)).toEqual([...NAMES, 'archive_status']);
});

it('does not take the empty file that a full archive leaves for a history', async () => {
  const { archive, spool, sender } = scene('cp %p ../archive/%f');
  writeFileSync(join(archive, '00000002.history'), '');
  await spool.create();
  await spool.write('00000002.history', '1 0/1');
  await sender.round();
  expect(readFileSync(join(archive, '00000002.history'), 'utf8')).toBe('1 0/1');
});

it('saves a segment that a checkpoint removes meanwhile, and never a recycled one', async () => {
  const { wal, spool, state } = scene('false');
  writeFileSync(join(wal, name(3)), segment(9));
  await setAside(state, NAMES, { onOpen: () => rmSync(join(wal, name(1))) });
  expect(await spool.names()).toEqual([name(1), name(2)]);
});

it('saves WAL without a pg_control under its own system identifier', async () => {
  const { wal, spool, state } = scene('false');
  await saveOrphanedWal(state.parts, wal);
  expect(await spool.names()).toEqual(NAMES);
});

it('reports a timeline as archived only up to its first gap', async () => {
  const { wal } = scene('false');
  for (const number of [1, 3]) await changeMark(wal, name(number), 'ready', 'done');
  expect(await archivedRange(wal, 1, SIZE, [])).toEqual([1, 0, 2 * SIZE]);
  expect(await archivedRange(wal, 1, SIZE, [name(1)])).toEqual([1, 0, SIZE]);
  expect(
    mergeRanges([
      [2, 0, 5],
      [1, 6, 7],
      [1, 0, 3],
      [1, 3, 5],
    ]).join(' '),
  ).toBe('1,0,5 1,6,7 2,0,5');
  const report = { systemIdentifier: '77', contiguousBelow: 1, primaryOn: 1 };
  expect(archiveReportOf({ ...report, archived: [[1, 0, 'all']] })).toBeNull();
});

it.each([
  ['test ! -f /a/%f && cp %p /a/%f', '/a/X'],
  ['mkdir -p ../a && [ ! -e "../a/%f.gz" ] && gzip < %p > ../a/%f.gz', '../a/X.gz'],
  ['cp %p /a/%f', '/a/X'],
  ['cp %p /stage/%f && upload /stage/%f', null],
  ['test ! -f /a/%f && cp %p /a/%f && upload /a/%f', null],
  ['ssh host test ! -f /a/%f && scp %p host:/a/%f', null],
])('finds the archived file of %s', (command, path) => {
  expect(localTarget(command, 'X')).toBe(path);
});

it.each([
  { primary: true, done: false, offered: true },
  { primary: true, done: true, offered: false },
  { primary: false, done: false, offered: false },
])('offers a history file from before archiving was on: %o', async ({ primary, done, offered }) => {
  const { state, wal } = scene('true');
  const history = '00000002.history';
  writeFileSync(join(wal, history), '1\t0/400000\tno recovery target specified\n');
  if (done) writeFileSync(join(wal, 'archive_status', `${history}.done`), '');
  await collectAncestors(state, { timeline: 2, primary, mode: 'on' });
  expect((await marked(wal, 'ready')).includes(history)).toBe(offered);
});
