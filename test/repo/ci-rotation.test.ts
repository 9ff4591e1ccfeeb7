/** The shares of CI add up to the whole suite. */
import { spawnSync } from 'node:child_process';
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { ROOT } from '../mutants/patch.ts';
import {
  CONSTANT_FILES,
  filesLeftOut,
  jobsOf,
  MUTANTS_FILE,
  minutesOf,
  rotatedFilesOf,
} from '../support/rotation.ts';

const FILES = globSync('test/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules'] }).sort();
const SHARES = Number(/^SHARES=(\d+)$/m.exec(readFileSync(join(ROOT, '.ci/run'), 'utf8'))?.[1]);
const ON_TWO_DEBIANS = 'test/e2e/containers/tutorial.container.test.ts';

const sharesOf = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${index + 1}/${count}`);

function filesOf(share?: string, part?: string): string[] {
  const leftOut = filesLeftOut(share, part);
  return FILES.filter((file) => !leftOut.includes(file));
}

it('the rotation names only files that exist', () => {
  expect(FILES).toEqual(expect.arrayContaining([...CONSTANT_FILES, ...rotatedFilesOf('1/1')]));
});

it.each([1, 6, 9, SHARES])('the common part and %i rotated parts run each file once', (count) => {
  const rotated = sharesOf(count).flatMap((share) => filesOf(share, 'rotated'));
  const runs = [...filesOf('1/1', 'common'), ...rotated].sort();
  const once = (file: string) => file !== MUTANTS_FILE && file !== ON_TWO_DEBIANS;
  expect(runs.filter(once)).toEqual(FILES.filter(once));
  expect(runs.filter((file) => file === MUTANTS_FILE)).toHaveLength(count);
  expect(runs).toContain(ON_TWO_DEBIANS);
});

it.each(sharesOf(SHARES))('share %s tests elections and fencing, and fits into CI', (share) => {
  expect(filesOf(share)).toEqual(
    expect.arrayContaining([...CONSTANT_FILES, ...rotatedFilesOf(share)]),
  );
  // Everything but the jobs takes about 21 of the 35 minutes.
  expect(minutesOf(jobsOf(share))).toBeLessThanOrEqual(14);
});

it.each([undefined, '1/1'])('the share %s leaves no file out', (share) => {
  expect(filesOf(share)).toEqual(FILES);
});

describe('.ci/run', () => {
  /** Runs it with programs that only print their arguments. */
  function dryRun(share: string, part: string) {
    const folder = mkdtempSync(join(tmpdir(), 'tenure-ci-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    for (const name of ['npm', 'sh', 'node'])
      writeFileSync(join(folder, name), `#!/bin/sh\necho "+ ${name} $*"\n`, { mode: 0o755 });
    const env = {
      PATH: `${folder}:${process.env.PATH}`,
      TENURE_MUTANT_SHARE: share,
      TENURE_CI_PART: part,
    };
    return spawnSync('bash', [join(ROOT, '.ci/run')], { env, encoding: 'utf8' });
  }

  it('has a command for every rotated suite, and passes on the files for systemd machines', () => {
    const { stdout } = dryRun('1/1', 'rotated');
    for (const { suite, files } of jobsOf('1/1')) {
      const selection = suite.startsWith('debian') ? files.join(' ') : '';
      expect(stdout).toMatch(new RegExp(`^== ${suite} .*\n\\+ .*${selection}`, 'm'));
    }
    expect(stdout).not.toContain('+ npm test');
  });

  it('runs no rotated suite in the common part', () => {
    expect(dryRun('1/1', 'common').stdout.match(/(?<=^== )\S+/gm)).toEqual([
      'quick',
      'rest',
      'summary',
    ]);
  });

  it.each([
    ['7/6', '', 'TENURE_MUTANT_SHARE: found "7/6"'],
    ['3', '', 'TENURE_MUTANT_SHARE: found "3"'],
    ['1/6', 'all', 'TENURE_CI_PART: found "all"'],
  ])('refuses the share "%s" with the part "%s"', (share, part, error) => {
    expect(dryRun(share, part)).toMatchObject({
      status: 2,
      stdout: '',
      stderr: expect.stringContaining(error),
    });
  });
});
