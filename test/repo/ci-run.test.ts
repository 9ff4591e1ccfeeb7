/** The control flow of .ci/run, in a copy whose tests are stand-ins. */
import { execaSync } from 'execa';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { FAILED, reports, Scratch } from './ci-scratch.ts';

const QUICK = 'test/quick.real.test.ts';
const FURTHER = 'test/further.real.test.ts';
let scratch: Scratch;

/** @param quick what `npm test` does @param further what each try of the further files does */
function run(quick: string, further: readonly string[], ...args: string[]) {
  scratch.write('out/bin/npm', `#!/bin/sh\n${quick}`, 0o755);
  const tries = further.map((command, index) => `${index + 1}) ${command} ;;`).join('\n');
  scratch.write(
    'scripts/env/test.sh',
    `echo >> out/tries\ncase $(wc -l < out/tries) in\n${tries}\nesac`,
  );
  const env = { PATH: `${scratch.path('out/bin')}:${process.env.PATH}` };
  return execaSync('bash', [scratch.path('.ci/run'), ...args], { env, reject: false });
}

beforeEach(() => {
  scratch = new Scratch();
  scratch.write('scripts/env/setup.sh', '');
  scratch.write('scripts/build/audit.mjs', '');
  scratch.write('scripts/ci/jobs.ts', "export const FILES = 'sh scripts/env/test.sh';");
  scratch.write(
    'test/support/files.ts',
    `export const ROOT = '${scratch.root}', UNIT_FILES = [], QUICK_FILES = ['${QUICK}'], GATE_FILES = ['${FURTHER}'];`,
  );
});
afterEach(() => scratch.remove());

it('has the same plan for two commits', () => {
  const plans = ['src/restore/steps.ts', 'docs/README.md'].map((file) => {
    scratch.write(file, 'changed');
    const git = (...args: string[]) =>
      execaSync('git', ['-c', 'user.name=T', '-c', 'user.email=t@example.com', ...args], {
        cwd: scratch.root,
      });
    git('add', file);
    git('commit', '-m', file);
    return run('exit 1', [], '--plan').stdout;
  });
  const plan = [
    'node scripts/build/audit.mjs',
    'TENURE_TEST_PART=quick npm test -- --maxWorkers=2',
    `sh scripts/env/test.sh --maxWorkers=2 ${FURTHER}`,
  ].join('\n');
  expect(plans).toEqual([plan, plan]);
});

const harmless = `${reports(FURTHER, { ...FAILED, harmless: true })}; exit 1`;
const skips = [{ at: '0', reason: 'a (needs root)' }];

it.each([
  ['counts the tests', [reports(FURTHER, { passed: 2 })], /\n3 passed, 0 failed$/],
  ['names a skip', [reports(FURTHER, { skips })], /SKIPPED in .*needs root\)\n2 passed, 0 failed$/],
  [
    'retries a harmless failure',
    [harmless, reports(FURTHER)],
    /RETRIED after a test\n.*\n2 passed, 0 failed$/,
  ],
  [
    'retries only once',
    [harmless, harmless, reports(FURTHER)],
    /FAILED a test\n.*\n2 passed, 1 failed$/,
  ],
  [
    'retries no other failure',
    [`${reports(FURTHER, FAILED)}; exit 1`, reports(FURTHER)],
    /rows are lost\n2 passed, 1 failed$/,
  ],
  [
    'fails on a file that did not run',
    ['true'],
    /further.real.test.ts did not run\n1 passed, 1 failed$/,
  ],
  [
    'fails on an exit code alone',
    [`${reports(FURTHER)}; exit 3`],
    /exit code 3\n2 passed, 1 failed$/,
  ],
])('%s', (_what, further, end) => {
  const { stdout, exitCode } = run(reports(QUICK), further);
  expect(stdout).toMatch(end);
  expect(exitCode).toBe(stdout.endsWith(' 0 failed') ? 0 : 1);
});

it('goes on after a failure', () => {
  const { stdout } = run(`${reports(QUICK, FAILED)}; exit 1`, [reports(FURTHER, { passed: 5 })]);
  expect(stdout).toMatch(/\n6 passed, 1 failed$/);
});

it('refuses other arguments, and names the ledger', () => {
  const { exitCode, stderr } = run('', [], '--record');
  expect([exitCode, stderr]).toEqual([
    2,
    expect.stringMatching(/found "--record".*npm run ledger/),
  ]);
});
