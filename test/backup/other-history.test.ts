import { deflateSync } from 'node:zlib';
import { expect, it } from 'vitest';
import type { Backup } from '../../src/backup/catalog.ts';
import { otherHistory, type StanzaFacts } from '../../src/backup/other-history.ts';
import { segmentName } from '../../src/postgres/wal/wal-math.ts';
import { DAY } from './fixtures.ts';

const SIZE = 2 ** 24;
const NOW = 100 * DAY;

/** This cluster's timeline 12 left timeline 1 within segment 5. Each file is `[timeline, segment, age in days]`. */
function factsWith(files: [number, number, number][], reason = 'promoted'): StanzaFacts {
  const times = new Map(
    files.map(([timeline, number, days]) => [
      segmentName(timeline, number * SIZE, SIZE),
      { at: NOW - days * DAY, isUsable: true },
    ]),
  );
  return {
    scope: 'west',
    own: { timeline: 12, history: [{ timeline: 1, switchLsn: 5 * SIZE + 100, reason }] },
    backups: [],
    segments: { get: (name) => times.get(name), lastSegments: () => [...times.keys()].sort() },
    segmentSize: SIZE,
    now: NOW,
  };
}

it.each<[string, [number, number, number], RegExp]>([
  ["an ancestor's last file", [1, 4, 0], /^$/],
  ['the file with the fork', [1, 5, 0], /^$/],
  ['a recent file after the fork', [1, 6, 1], /000000010000000000000006 is not in this/],
  ['an old file after the fork', [1, 6, 3], /^$/],
  ['a recent timeline that is no ancestor', [2, 3, 1], /000000020000000000000003 is not in this/],
  ['a later timeline, however old', [13, 6, 90], /timeline 13.*new tenure.backup.stanza/],
])('judges an archive with %s', (_name, file, expected) => {
  expect(otherHistory(factsWith([file, [12, 9, 0]])) ?? '').toMatch(expected);
});

it('does not wait for a history that a restore in place has abandoned, unless that goes on', () => {
  const reason = `restored; switched in place at ${new Date(NOW - DAY).toISOString()}`;
  expect(otherHistory(factsWith([[1, 8, 1]], reason))).toBeNull();
  expect(otherHistory(factsWith([[1, 8, 0.5]], reason))).toContain('may still run');
});

it("waits two days from this cluster's first backup after another cluster's", () => {
  const backupOf = (scope: string, days: number) => {
    const requirements = { extensions: [], libraries: [], locales: [], unknown: [] };
    const roles = { superuser: 'a', replication: 'b' };
    const record = { scope, dynamic: {}, backup: {}, rules: {}, roles, requirements };
    const packed = deflateSync(JSON.stringify(record)).toString('base64url');
    return { label: `${days}F`, at: NOW - days * DAY, record: packed } as Backup;
  };
  const after = (days: number) =>
    otherHistory({
      ...factsWith([[12, 9, 0]]),
      backups: [backupOf('shop', 9), backupOf('west', days), backupOf('west', 0)],
    });
  expect(after(1)).toContain('cluster shop took backup 9F');
  expect(after(3)).toBeNull();
});
