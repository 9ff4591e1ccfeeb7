/** What .ci/run plays once more, and what it says at the end. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { OutsideErrors } from '../support/outside-errors.ts';

const script = resolve(import.meta.dirname, '../../.ci/results.mjs');
let folder: string;
let report: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-results-'));
  report = join(folder, 'report.json');
  write(report, 'failed');
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

function write(path: string, status: 'passed' | 'failed'): void {
  const test = { fullName: 'a test', status, failureMessages: ['not in time'] };
  const file = {
    name: '/copy/test/e2e/cluster/one.real.test.ts',
    status,
    assertionResults: [test],
  };
  const numPassedTests = status === 'passed' ? 1 : 0;
  writeFileSync(`${path}.harmless`, 'test/e2e/cluster/one.real.test.ts\n');
  writeFileSync(path, JSON.stringify({ numPassedTests, numPendingTests: 0, testResults: [file] }));
}

const results = (...args: readonly string[]): string =>
  spawnSync(process.execPath, [script, ...args], { encoding: 'utf8' }).stdout;

it('a real-server file with only harmless failures is retried', () => {
  new OutsideErrors(`${report}.errors`).onTestRunEnd([], []);
  expect(results('again', report)).toBe('test/e2e/cluster/one.real.test.ts\n');
});

it('any other failed file is not retried, and a second try that passes does not count', () => {
  rmSync(`${report}.harmless`);
  expect(results('again', report)).toBe('');
  write(`${report}.again`, 'passed');
  writeFileSync(join(folder, 'containers.unavailable'), 'no');
  expect(results('sum', '0', join(folder, 'containers'), report)).toMatch(/0 passed, 1 failed\n$/);
});

it('an error outside of tests is no matter of a second try, and is named at the end', () => {
  new OutsideErrors(`${report}.errors`).onTestRunEnd([], [{ message: 'write EPIPE\nin a socket' }]);
  expect(results('again', report)).toBe('');
  write(`${report}.again`, 'passed');
  writeFileSync(join(folder, 'containers.unavailable'), 'no');
  const said = results('sum', '0', join(folder, 'containers'), report);
  expect(said).toContain('FAILED outside of any test: write EPIPE in a socket\n1 passed, 1 failed');
});

it('so are tests of containers, and what passes then is named', () => {
  write(report, 'passed');
  const containers = join(folder, 'containers');
  write(`${containers}.tests`, 'passed');
  write(`${containers}.postgres17`, 'failed');
  write(`${containers}.postgres17.again`, 'passed');
  const said = results(
    'sum',
    '0',
    containers,
    report,
    `${containers}.tests`,
    `${containers}.postgres17`,
  );
  expect(said).toContain('PASSED ONLY AT THE SECOND TRY test/e2e/cluster/one.real.test.ts: a test');
  expect(said).toMatch(/\n3 passed, 0 failed\n$/);
});

it('chaos that needed a second try is named, and what it found when it failed', () => {
  write(report, 'passed');
  writeFileSync(join(folder, 'containers.unavailable'), 'no');
  const late = 'chaos quorum at the second try, after: VIOLATION: healed after 30000 ms passed';
  const lost = 'chaos failsafe failed: VIOLATION: 3 acknowledged writes lost';
  writeFileSync(`${report}.checks`, `${late}\n${lost}\n`);
  const said = results('sum', '1', join(folder, 'containers'), report);
  expect(said).toContain(`PASSED ONLY ${late}\n`);
  expect(said).toMatch(new RegExp(`\nFAILED ${lost}\n2 passed, 1 failed\n$`));
});

it('a suite that left no report fails', () => {
  write(report, 'passed');
  writeFileSync(join(folder, 'containers.unavailable'), 'no');
  const said = results('sum', '0', join(folder, 'containers'), report, join(folder, 'upgrade'));
  expect(said).toMatch(/upgrade: no report\n1 passed, 1 failed\n$/);
});
