/** What a ledger proves of one source. */
import { expect, test } from 'vitest';
import type { Entry } from '../../../scripts/sim/ledger.ts';
import { proofOf } from '../../../scripts/sim/proof.ts';

const LINEAGE = { new: 'old', newest: 'new' };

function range(source: string, first: number, more: Partial<Entry> = {}): Entry {
  const played = { virtualSeconds: 120_000, promotions: 1400, acknowledged: 900_000 + first };
  const which = { source, seed: '1', nodes: '3..7', first, end: first + 1000, schedules: 1000 };
  return { at: '', seconds: 25, faults: {}, violations: [], ...which, ...played, ...more };
}

const proof = (source: string, ...entries: Entry[]): string =>
  proofOf(entries, source, LINEAGE).replace(`of this source (${source}): `, '');

const before = [range('old', 0), range('old', 1000)];

test('ranges of other sources prove nothing of this one', () => {
  expect(proof('other', ...before, range('other', 0))).toBe('1000 schedules, 0 violations');
  expect(proof('old', range('old', 0), range('new', 0), range('new', 1000))).toBe(
    '1000 schedules, 0 violations',
  );
});

test('a schedule that was played twice counts once, one of another seed for itself', () => {
  const again = [
    range('old', 500),
    range('old', 0),
    range('old', 100, { end: 200, schedules: 100 }),
  ];
  expect(proof('old', ...again)).toBe('1500 schedules, 0 violations');
  expect(proof('old', ...again, range('old', 0, { seed: '2' }))).toBe(
    '2500 schedules, 0 violations',
  );
});

test('a source that repeats another one has its ranges too, and says how many', () => {
  const entries = [...before, range('new', 0), range('new', 2000), range('newest', 2000)];
  expect(proof('new', ...entries)).toBe(
    '3000 schedules, 0 violations; 1000 were played by a source that it repeats',
  );
  expect(proof('newest', ...entries)).toBe(
    '3000 schedules, 0 violations; 2000 were played by a source that it repeats',
  );
});

test('not before it has played one of them again', () => {
  expect(proof('new', ...before, range('new', 2000))).toBe('1000 schedules, 0 violations');
});

test.each(['virtualSeconds', 'promotions', 'acknowledged'])(
  'not with other %s in one of them',
  (field) => {
    const entries = [
      ...before,
      range('old', 2000),
      range('new', 0),
      range('new', 1000, { [field]: 1 }),
    ];
    expect(proof('new', ...entries)).toBe('2000 schedules, 0 violations');
  },
);

test('a violation is inherited too, until its range was played again', () => {
  const violations: Entry['violations'] = [['1-2500', 'two primaries']];
  const entries = [range('old', 0), range('old', 2000, { violations }), range('new', 0)];
  expect(proof('new', ...entries)).toMatch(/^2000 schedules, 1 violations/);
  expect(proof('new', ...entries, range('new', 2000))).toBe('2000 schedules, 0 violations');
});
