/** Ranges are taken up where they ended, for the same source, seed and nodes, and summed over all. */
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeEach, expect, test } from 'vitest';
import {
  enter,
  nextOf,
  readLedger,
  sourceDigest,
  sourceFiles,
  summary,
} from '../../../scripts/sim/ledger.ts';
import { Numbers } from '../../../scripts/sim/numbers.ts';
import { ROOT } from '../../mutants/patch.ts';
import { newTotals } from '../totals.ts';

const folder = mkdtempSync(join(tmpdir(), 'tenure-ledger-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));
const path = join(folder, 'runs.jsonl');
beforeEach(() => rmSync(path, { force: true }));

const mine = { source: 'abc', seed: '1', nodes: '3..7' };
const totals = {
  ...newTotals(),
  schedules: 1000,
  virtualMs: 3_600_000,
  faults: { isolate: 4, pause: 3 },
};

test('the next range begins where the last one of the same source, seed and nodes ended', () => {
  enter(path, { ...mine, first: 0, end: 1000 }, totals, 30);
  enter(path, { ...mine, seed: '2', first: 4000, end: 5000 }, totals, 30);
  enter(path, { ...mine, source: 'def', first: 8000, end: 9000 }, totals, 30);
  const entries = readLedger(path);
  expect(nextOf(entries, mine)).toBe(1000);
  expect(nextOf(entries, { ...mine, seed: '2' })).toBe(5000);
  expect(nextOf(entries, { ...mine, nodes: '3..3' })).toBe(0);
  expect(nextOf([], mine)).toBe(0);
});

test('where violations ended a range early, the next one begins with the first that was not played', () => {
  const numbers = Numbers.between(1000, 2000);
  // Two threads, of which one is slow: it still has the first when the other one has had enough.
  const slow = new Numbers(numbers.shared);
  const played = [slow.next()];
  for (let count = 0; count < 6; count += 1) played.push(numbers.next());
  numbers.close();
  expect([slow.next(), numbers.next()]).toEqual([null, null]);
  slow.close();
  expect(played).toEqual([1000, 1001, 1002, 1003, 1004, 1005, 1006]);
  const { end } = numbers;
  enter(path, { ...mine, first: 1000, end }, { ...totals, schedules: played.length }, 30);
  expect(nextOf(readLedger(path), mine)).toBe(1007);
});

test('a range that is played to its end is whole, and empty for who comes later', () => {
  const numbers = Numbers.between(5, 7);
  expect([numbers.next(), numbers.next(), numbers.next()]).toEqual([5, 6, null]);
  numbers.close();
  expect(numbers.end).toBe(7);
  expect(new Numbers(numbers.shared).next()).toBeNull();
});

test('an old line that names all of a range which ended early is believed as far as it was played', () => {
  enter(path, { ...mine, first: 2000, end: 3000 }, { ...totals, schedules: 612 }, 30);
  expect(nextOf(readLedger(path), mine)).toBe(2612);
  expect(summary(readLedger(path))[0]).toBe(
    '612 schedules in 1 ranges, of 1 versions of the source',
  );
});

test('the summary adds everything up', () => {
  enter(path, { ...mine, first: 0, end: 1000 }, totals, 30);
  enter(path, { ...mine, first: 1000, end: 2000 }, totals, 30);
  expect(summary(readLedger(path)).join('\n')).toMatchInlineSnapshot(`
    "2000 schedules in 2 ranges, of 1 versions of the source
    2 virtual hours in 0.0 hours
    0 promotions, 0 writes acknowledged
    14 faults: isolate 8, pause 6
    violations: 0"
  `);
});

test('a line that is not ours is told by its number', () => {
  enter(path, { ...mine, first: 0, end: 1000 }, totals, 30);
  appendFileSync(path, '{"schedules": "many"}\n');
  expect(() => readLedger(path)).toThrow('line 2');
});

test('the source has one digest', () => {
  expect(sourceDigest()).toMatch(/^[0-9a-f]{12}$/);
  expect(sourceDigest()).toBe(sourceDigest());
});

test('the source is what Node loads for a schedule, no more and no less', async () => {
  const script = `
    const tell = (url) => url.endsWith('.ts') && console.log(path.relative('.', decodeURI(url.slice(7))));
    require('node:module').registerHooks({ load: (url, how, next) => (tell(url), next(url, how)) });
    import('./test/sim/batch.ts');`;
  const { stdout } = await execa(process.execPath, ['-e', script], { cwd: ROOT, lines: true });
  expect(sourceFiles()).toEqual(stdout.sort());
}, 120_000);
