import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { clock } from '../../../src/base/clock.ts';
import type { DamagedPlace } from '../../../src/core/model/damage.ts';
import { endsDamage } from '../../../src/daemon/damage/due-scan.ts';
import { OwnData } from '../../../src/daemon/damage/own-data.ts';
import { SoundnessResults } from '../../../src/daemon/damage/soundness.ts';
import type { Places } from '../../../src/postgres/options.ts';

const place = (block: number, kind: DamagedPlace['kind'] = 'invalid-page'): DamagedPlace => ({
  kind,
  file: 'base/5/1',
  block,
  relation: null,
});

function ownData(): { own: OwnData; stateDir: string } {
  const stateDir = mkdtempSync(join(tmpdir(), 'damage-'));
  onTestFinished(() => rmSync(stateDir, { recursive: true, maxRetries: 5 }));
  return {
    own: new OwnData({ clock, log: () => {}, places: { stateDir } as Places }, () => {}),
    stateDir,
  };
}

it('keeps damage that was found during a scan which then passed', () => {
  const { own } = ownData();
  own.found([place(1)], 'i1');
  const before = own.record;
  own.found([place(1)], 'i1');
  expect(own.record).toBe(before);
  own.found([place(2)], 'i1');
  expect(own.record.damage?.id).not.toBe(before.damage?.id);
  own.passed(before);
  expect(own.record.damage?.places).toEqual([place(1), place(2)]);
  own.passed(own.record);
  expect(own.record).toMatchObject({ repaired: { places: [place(1), place(2)] } });
  expect(own.record.damage).toBeUndefined();
});

it('scans if its record cannot be understood', async () => {
  const { own, stateDir } = ownData();
  writeFileSync(join(stateDir, 'damage.json'), '\0\0\0');
  await own.load();
  expect(own.record.suspicion?.pace).toBe('full');
});

it.each([
  ['invalid-page', [], 3, true],
  ['short-file', [], 3, false],
  ['differs', [], 3, false],
  ['short-file', ['n2'], 3, true],
  ['short-file', [], 1, true],
] as const)(
  'a scan ends the damage %s, compared with %j, among %d members: %s',
  (kind, peers, count, ends) => {
    const cluster = { expected: { members: Array(count).fill({}), removed: [], modRevision: 1 } };
    expect(endsDamage([place(1, kind)], { comparedWith: [...peers] }, cluster)).toBe(ends);
  },
);

it('vouches neither with old results, nor with those of a replaced copy', () => {
  const results = new SoundnessResults();
  const open = [{ id: 'd', places: [], incarnation: null }];
  results.keep(open, 'i1');
  results.passed('d', 'scan', 0);
  expect(results.published(0)).toEqual({});
  results.passed('d', 'places', 0);
  expect(results.published(1000)).toEqual({ d: 'scan' });
  results.passed('d', 'places', 3_600_000);
  expect(results.published(3_600_000)).toEqual({ d: 'places' });
  results.keep(open, 'i2');
  expect(results.published(3_600_000)).toEqual({});
});
