/** Which failures .ci/run retries, and which are violations: real vitest runs of small failing files. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { GATE_FILES, QUICK_FILES } from '../support/files.ts';
import { CHECKOUT } from '../support/lab/lab.ts';
import type { FileResult } from '../support/results.ts';
import { mayRetry, RETRIED_FILES } from '../support/retries.ts';
import { Scratch } from './ci-scratch.ts';

const HEADER = `import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { FixtureFailure, SafetyViolation } from '${CHECKOUT}/test/support/lab/failures.ts';
import { waitFor } from '${CHECKOUT}/test/support/lab/wait.ts';
const lost = () => { throw new SafetyViolation('lost commit', 'row 7'); };
const noEtcd = () => { throw new FixtureFailure('etcd did not start'); };
const wrong = () => expect([7]).toEqual([]);
let calls = 0;
const lostOnce = () => (calls++ === 0 ? lost() : true);
`;

type Case = readonly [what: string, verdict: 'retried' | 'final', body: string];

const IN_ANY_FILE: readonly Case[] = [
  ['a fixture that does not start', 'retried', "it('a', noEtcd);"],
  ['the same in a hook', 'retried', "beforeAll(noEtcd); it('a', () => {});"],
  ['a plain assertion', 'final', "it('a', wrong);"],
  ['a violation', 'final', "it('a', lost);"],
  ['a wait that times out', 'final', "it('a', () => waitFor('rows', 1, () => false));"],
  ['a test that times out', 'final', "it('a', { timeout: 1 }, () => new Promise(() => {}));"],
  ['an assertion beside a fixture failure', 'final', "it('a', noEtcd); it('b', wrong);"],
  [
    "an assertion in a suite's hook",
    'final',
    "describe('s', () => { afterAll(wrong); it('a', noEtcd); });",
  ],
  [
    'a violation that a fixture failure replaces',
    'final',
    "it('a', () => { try { lost(); } finally { noEtcd(); } });",
  ],
];

const IN_A_LISTED_FILE: readonly Case[] = [
  ['a plain assertion', 'retried', "it('a', wrong);"],
  ['a violation after a harmless failure', 'final', "it('a', wrong); it('b', lost);"],
  ['a violation in beforeAll', 'final', "beforeAll(lost); it('a', () => {});"],
  ['a violation in afterEach', 'final', "afterEach(lost); it('a', wrong);"],
  [
    "a violation in a suite's afterAll",
    'final',
    "describe('s', () => { afterAll(lost); it('a', wrong); });",
  ],
  [
    'a violation that a hook catches',
    'final',
    "afterAll(() => { try { lost(); } catch {} }); it('a', () => {});",
  ],
  [
    'a violation in an expect.poll that then passes',
    'final',
    "it('a', () => expect.poll(lostOnce).toBe(true));",
  ],
  [
    'a violation in an expect.poll that times out',
    'final',
    "it('a', () => expect.poll(lost, { timeout: 60 }).toBe(true));",
  ],
  ['a violation in a waitFor', 'final', "it('a', () => waitFor('rows', 5000, lostOnce));"],
];

describe('a failed real-server file', () => {
  const files = [
    ...IN_ANY_FILE.map(([what, verdict, body], index) => ({
      what,
      verdict,
      body,
      path: `test/new-${index}.real.test.ts`,
    })),
    ...IN_A_LISTED_FILE.map(([what, verdict, body], index) => ({
      what: `in a listed file, ${what}`,
      verdict,
      body,
      path: RETRIED_FILES[index] as string,
    })),
  ];
  const scratch = new Scratch();
  let results: FileResult[];

  beforeAll(() => {
    for (const { path, body } of files) scratch.write(path, HEADER + body);
    scratch.write(
      'test/outside.test.ts',
      `${HEADER}it('a', () => void Promise.reject(new Error('EPIPE')));`,
    );
    results = scratch.vitest();
  }, 180_000);
  afterAll(() => scratch.remove());

  it.each(files)('$what: $verdict', ({ what, path, verdict }) => {
    const result = results.find(({ file }) => file === path);
    expect(result?.failures).not.toEqual([]);
    expect(result).toMatchObject({
      harmless: verdict === 'retried',
      violation: what.includes('a violation'),
    });
  });

  it('an error outside of any test: final', () => {
    expect(results.at(-1)).toMatchObject({ failures: [{ message: '    EPIPE' }], harmless: false });
  });
});

it.each(RETRIED_FILES)(
  '%s is run by CI, and has typed checks if it looks at rows or writers',
  (path) => {
    expect([...QUICK_FILES, ...GATE_FILES]).toContain(path);
    const text = readFileSync(join(CHECKOUT, path), 'utf8');
    const looks = /SteadyWriter|\.restore\(|\.primaries\(/.test(text);
    expect(!looks || /\b(guarantee|everyRow)\(/.test(text)).toBe(true);
  },
);

it('does not retry a test that timed out, even in a listed file', () => {
  const [path = ''] = RETRIED_FILES;
  expect(mayRetry(path, [{ name: 'Error', message: 'HTTP status 503' }])).toBe(true);
  expect(mayRetry(path, [{ name: 'Error', message: 'Test timed out in 180000ms.' }])).toBe(false);
});
