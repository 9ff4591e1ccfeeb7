import { expect, it } from 'vitest';
import type { Backup, Catalog } from '../../src/backup/catalog.ts';
import { foreignTimeline, missingFromRepository } from '../../src/backup/primary-archiver.ts';
import { type Archive, coverageOf } from '../../src/backup/restore-window.ts';
import { segmentName } from '../../src/postgres/wal/wal-math.ts';

const SIZE = 2 ** 24;
/** The segments cross from one directory of the archive into the next. */
const BASE = 250;
const lsn = (segment: number) => (BASE + segment) * SIZE;
const name = (timeline: number, segment: number) => segmentName(timeline, lsn(segment), SIZE);
const range = (timeline: number, from: number, to: number) =>
  Array.from(
    { length: to - from + 1 },
    (_, index) => [name(timeline, from + index), from + index] as const,
  );

const backup = (timeline: number, segment: number, fields: Partial<Backup> = {}): Backup => ({
  label: `${timeline}/${segment}`,
  type: 'full',
  at: segment * 10_000,
  timeline,
  startLsn: lsn(segment) + 40,
  stopLsn: lsn(segment) + 256,
  firstSegment: name(timeline, segment),
  lastSegment: name(timeline, segment),
  databaseBytes: 1,
  repositoryBytes: 1,
  member: null,
  hasPageErrors: false,
  damage: null,
  damagedWal: [],
  ...fields,
});

/** Timeline 3 left timeline 1 inside segment 5. The former primary archived up to segment 6. */
function cover(without: readonly string[], changes: Partial<Archive> = {}) {
  const files = [...range(1, 1, 6), ...range(3, 5, 10)].filter(([file]) => !without.includes(file));
  const { windows, gaps, isComplete } = coverageOf({
    backups: [backup(1, 2), backup(1, 6), backup(3, 8)],
    lineage: {
      timeline: 3,
      history: [{ timeline: 1, switchLsn: lsn(5) + 4096, reason: '' }],
      lastSegment: name(3, 10),
    },
    segments: new Map(files.map(([file, n]) => [file, { at: n * 10_000 + 5000, isUsable: true }])),
    expiresWal: false,
    settledAt: Number.POSITIVE_INFINITY,
    ...changes,
  });
  return {
    windows: windows.map(({ from, to }) => `${from.at / 1000}-${to.at / 1000}`).join(' '),
    gaps: gaps.map(({ first, last }) => [first, last]),
    isComplete,
  };
}

const gap = (timeline: number, segment: number) => [
  name(timeline, segment),
  name(timeline, segment),
];
const EXPIRED = [name(1, 3), name(1, 4), name(3, 5), name(3, 6), name(3, 7)];

it.each<[string, string[], Partial<Archive>, string, string[][], boolean]>([
  ['a whole archive', [], {}, '21-105', [], true],
  [
    'without WAL that no restore reads',
    [name(1, 1), name(1, 5), name(1, 6)],
    {},
    '21-105',
    [],
    true,
  ],
  ['a gap before the failover', [name(1, 4)], {}, '21-35 81-105', [gap(1, 4)], true],
  ['without the segment of the switch', [name(3, 5)], {}, '21-45 81-105', [gap(3, 5)], true],
  ['a gap after the newest backup', [name(3, 9)], {}, '21-85', [gap(3, 9)], false],
  ["without a backup's own WAL", [name(1, 2)], {}, '81-105', [gap(1, 2)], true],
  ['a gap across timelines', EXPIRED, {}, '21-25 81-105', [[name(1, 3), name(3, 7)]], true],
  ['WAL that was expired on purpose', EXPIRED, { expiresWal: true }, '21-25 81-105', [], true],
  [
    'a gap that expiry does not explain',
    [name(1, 4)],
    { expiresWal: true },
    '21-35 81-105',
    [gap(1, 4)],
    true,
  ],
  ['a segment that was just overtaken', [name(3, 9)], { settledAt: 100_000 }, '21-85', [], true],
  [
    'page errors',
    [],
    { backups: [backup(1, 2, { hasPageErrors: true }), backup(3, 8)] },
    '81-105',
    [],
    true,
  ],
  ['only a damaged backup', [], { backups: [backup(3, 8, { damage: 'x' })] }, '', [], false],
  ['only a backup that a failover discarded', [], { backups: [backup(1, 6)] }, '', [], false],
  [
    'a corrupt segment',
    [],
    { backups: [backup(3, 8, { damagedWal: [name(3, 10)] })] },
    '81-95',
    [gap(3, 10)],
    false,
  ],
  [
    'a backup beyond the archive',
    [],
    { backups: [backup(1, 2), backup(3, 11)] },
    '21-105',
    [gap(3, 11)],
    false,
  ],
])('%s', (_, without, changes, windows, gaps, isComplete) => {
  expect(cover(without, changes)).toEqual({ windows, gaps, isComplete });
});

it('compares the archive with the primary', () => {
  const archiver = {
    timeline: 2,
    segment: name(2, 7),
    isSinceReload: true,
    failures: 0,
    failedFile: null,
  };
  const endingAt = (lastSegment: string): Catalog => ({
    earlier: [],
    systemIdentifier: 1,
    version: 15,
    backups: [],
    archive: { id: '15-1', lastSegment },
  });
  expect(missingFromRepository(archiver, endingAt(name(2, 7)), 's')).toBeNull();
  expect(missingFromRepository(archiver, endingAt(name(1, 9)), 's')).toContain(
    `stanza s ends at ${name(1, 9)}`,
  );
  expect(foreignTimeline(archiver, endingAt(name(2, 9)))).toBeNull();
  expect(foreignTimeline(archiver, endingAt(name(3, 1)))).toContain(
    'the archive has timeline 3, but the primary is on timeline 2',
  );
});
