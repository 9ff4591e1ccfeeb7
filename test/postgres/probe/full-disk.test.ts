/** Which disk is named as the cause of a failure. */
import { expect, it } from 'vitest';
import { fullDisk } from '../../../src/postgres/probe/full-disk.ts';

const MB = 1024 * 1024;
const data = (freeBytes: number) => ({
  role: 'data directory',
  path: '/d',
  freeBytes,
  neededBytes: MB,
});
const wal = (freeBytes: number) => ({ role: 'WAL', path: '/w', freeBytes, neededBytes: 16 * MB });
const WAL = (bytes: number): string => `the disk is full: ${bytes} bytes free for the WAL (/w)`;
const DATA = (bytes: number): string =>
  `the disk is full: ${bytes} bytes free for the data directory (/d)`;

it.each([
  ['room everywhere', [data(2 * MB), wal(20 * MB)], 'not promoted', ''],
  ['no room for a WAL segment', [data(2 * MB), wal(15 * MB)], 'not promoted', WAL(15 * MB)],
  ['no room at all', [data(4096), wal(20 * MB)], 'not promoted', DATA(4096)],
  ['the fullest of several', [data(4096), wal(0)], 'not promoted', WAL(0)],
  // A partly written file is removed before the free space is read.
  [
    'room now, but PostgreSQL had none',
    [data(90 * MB), wal(60 * MB)],
    'FATAL:  could not write to file "pg_wal/xlogtemp.7": No space left on device',
    WAL(60 * MB),
  ],
  ['room now, but we had none', [data(2 * MB)], 'ENOSPC: no space left, write', DATA(2 * MB)],
  ['no disk that answers', [], 'ENOSPC: no space left, write', ''],
])('%s', (_what, disks, said, sentence) => {
  expect(fullDisk(disks, said)).toBe(sentence);
});
