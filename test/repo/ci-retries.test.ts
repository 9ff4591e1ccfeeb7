/** Which failures CI retries: real vitest runs of small failing files, and the shell function for fault runs. */
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { CHECKOUT } from '../support/lab/lab.ts';
import { mayRetry, RETRIED_FILES } from '../support/retries.ts';

const folder = mkdtempSync(join(tmpdir(), 'tenure-retries-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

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
  ['a violation', 'final', "it('a', lost);"],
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
  const report = join(folder, 'report');

  beforeAll(async () => {
    symlinkSync(join(CHECKOUT, 'node_modules'), join(folder, 'node_modules'));
    for (const { path, body } of files) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), HEADER + body);
    }
    const config = `import real from '${CHECKOUT}/vitest.config.ts';
      const { projects, ...shared } = real.test;
      const { setupFiles } = projects.find(({ test }) => test.name === 'integration').test;
      const setup = setupFiles.filter((file) => !file.includes('failure-logs')).map((file) => '${CHECKOUT}/' + file);
      export default { cacheDir: 'cache', test: { ...shared, setupFiles: setup, pool: 'threads' } };`;
    writeFileSync(join(folder, 'vitest.config.mjs'), config);
    await execa(
      process.execPath,
      ['node_modules/vitest/vitest.mjs', 'run', '--configLoader', 'native'],
      {
        cwd: folder,
        env: { TENURE_TEST_REPORT: report },
        reject: false,
      },
    );
  }, 180_000);

  it.each(files)('$what: $verdict', ({ path, verdict }) => {
    const { testResults } = JSON.parse(readFileSync(report, 'utf8'));
    expect(testResults).toContainEqual(
      expect.objectContaining({ name: join(folder, path), status: 'failed' }),
    );
    const harmless = readFileSync(`${report}.harmless`, 'utf8').split('\n');
    expect(harmless.includes(path) ? 'retried' : 'final').toBe(verdict);
  });
});

it.each(RETRIED_FILES)('%s exists, and has typed checks if it looks at rows or writers', (path) => {
  expect(existsSync(join(CHECKOUT, path))).toBe(true);
  const text = readFileSync(join(CHECKOUT, path), 'utf8');
  const looks = /SteadyWriter|\.restore\(|\.primaries\(/.test(text);
  expect(!looks || /\b(guarantee|everyRow)\(/.test(text)).toBe(true);
});

it('does not retry a test that timed out, even in a listed file', () => {
  const [path = ''] = RETRIED_FILES;
  expect(mayRetry(path, [{ name: 'Error', message: 'HTTP status 503' }])).toBe(true);
  expect(mayRetry(path, [{ name: 'Error', message: 'Test timed out in 180000ms.' }])).toBe(false);
});

it.each([
  [[0], /^run passed\n$/],
  [[1, 0], /^run failed: VIOLATION: try 1 \(exit code 1\)\n$/],
  [[137, 0], /^run failed: /],
  [[75, 0], /^run at the second try, after: VIOLATION: try 1 passed\n$/],
  [[75, 1], /^run failed: VIOLATION: try 2 \(exit code 1\)\n$/],
  [[75, 75, 0], /^run failed: /],
])('a fault run with the exit codes %j', async (codes, line) => {
  const own = mkdtempSync(join(folder, 'check-'));
  const script = `set -u -o pipefail; folder=$1; checks=$1/checks; shift; codes=("$@"); . .ci/parts.sh
    run() { echo >> "$folder/tries"; try=$(wc -l < "$folder/tries"); echo "VIOLATION: try $try"; return "\${codes[try - 1]}"; }
    check run run || true`;
  await execa('bash', ['-c', script, 'bash', own, ...codes.map(String)], { cwd: CHECKOUT });
  expect(readFileSync(join(own, 'checks'), 'utf8')).toMatch(line);
});
