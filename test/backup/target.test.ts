import { expect, it } from 'vitest';
import type { Backup } from '../../src/backup/catalog.ts';
import { withoutSourceSettings } from '../../src/backup/detach.ts';
import { chooseBackup, parseTarget, segmentAt } from '../../src/backup/target.ts';
import { segmentName } from '../../src/postgres/wal/wal-math.ts';

const SIZE = 2 ** 24;
/** Timeline 2 was lost, and 3 was skipped. */
const LINEAGE = {
  timeline: 4,
  history: [{ timeline: 1, switchLsn: 5.5 * SIZE, reason: '' }],
  lastSegment: '000000040000000000000009',
};
const day = (number: number, time = '00:00') => `2026-03-0${number}T${time}Z`;

const backup = (label: string, timeline: number, segment: number): Backup => ({
  label,
  timeline,
  type: 'full',
  at: Date.parse(day(segment)),
  startLsn: segment * SIZE + 40,
  stopLsn: segment * SIZE + 256,
  firstSegment: segmentName(timeline, segment * SIZE, SIZE),
  databaseBytes: 1,
  repositoryBytes: 1,
  lastSegment: segmentName(timeline, segment * SIZE, SIZE),
  member: null,
  hasPageErrors: false,
  damage: null,
  damagedWal: [],
});
const BACKUPS = [
  backup('first', 1, 2),
  backup('discarded', 1, 6),
  backup('lost', 2, 7),
  backup('last', 4, 8),
];
const choose = (given: object) =>
  chooseBackup(BACKUPS, LINEAGE, parseTarget(given), Date.parse(day(9))).label;

it.each([
  [{ end: true }, 'last'],
  [{ time: day(7, '12:00') }, 'first'],
  [{ time: day(8, '00:00:00.5') }, 'first'],
  [{ time: day(8, '00:00:01') }, 'last'],
  [{ lsn: '0/80000FF' }, 'first'],
  [{ lsn: '0/8000100' }, 'last'],
  [{ lsn: '0/A000000' }, 'last'],
])('%j starts from the backup %s', (given, label) => {
  expect(choose(given)).toBe(label);
});

it.each([
  [{}, 'exactly one of'],
  [{ end: true, lsn: '0/1' }, 'exactly one of'],
  [{ time: '2026-03-03 12:00' }, 'needs a time with a zone'],
  [{ lsn: '12' }, 'not a WAL position'],
  [{ time: day(1) }, 'the earliest target is 2026-03-02T00:00:01.000Z or 0/2000100'],
  [{ lsn: '0/20000FF' }, 'before the oldest backup'],
  [{ time: day(9, '00:01') }, 'it is in the future'],
  [{ lsn: '0/A000001' }, 'after the end of the archive'],
])('refuses %j', (given, error) => {
  expect(() => choose(given)).toThrow(error);
});

it('starts from a damaged backup only if there is no other', () => {
  const damaged = { ...backup('damaged', 4, 8), hasPageErrors: true };
  const among = (...backups: Backup[]) => chooseBackup(backups, LINEAGE, { kind: 'end' }, 0).label;
  expect(among(backup('first', 1, 2), damaged)).toBe('first');
  expect(among(damaged)).toBe('damaged');
});

it('reads the segment with the switch point from the new timeline', () => {
  expect([4, 5].map((number) => segmentAt(LINEAGE, number * SIZE, SIZE))).toEqual([
    '000000010000000000000004',
    '000000040000000000000005',
  ]);
});

it("removes the settings that lead to the source's files and servers", () => {
  const lines = [
    "Archive_Command 'cp %p /a'",
    "include_dir = 'conf.d'",
    "data_directory = '/live'",
    "primary_slot_name = 'n2'",
    'work_mem = 8MB # kept',
  ];
  expect(withoutSourceSettings(lines.join('\n'))).toBe('work_mem = 8MB # kept');
});

it('reads the newest timeline after a restore that stopped before a failover', () => {
  const history = [
    { timeline: 1, switchLsn: 9 * SIZE, reason: 'the failover' },
    { timeline: 2, switchLsn: 5 * SIZE, reason: 'the restore' },
  ];
  const lineage = { ...LINEAGE, timeline: 3, history };
  expect(segmentAt(lineage, 6 * SIZE, SIZE)).toBe('000000030000000000000006');
});
