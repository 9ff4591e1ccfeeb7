/** The shares of CI add up to the whole suite. */
import { globSync } from 'node:fs';
import { expect, it } from 'vitest';
import { ROOT } from '../mutants/patch.ts';
import {
  CONSTANT_FILES,
  JOBS,
  jobsOf,
  MINUTES,
  MUTANTS_FILE,
  minutesOf,
  ROTATED_FILES,
  SERIAL_FILES,
} from '../support/rotation.ts';

const FILES = globSync('test/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules'] });

const sharesOf = (count: number): string[] =>
  Array.from({ length: count }, (_, index) => `${index + 1}/${count}`);

it('the rotation names only files that exist', () => {
  const named = [...CONSTANT_FILES, ...SERIAL_FILES, ...ROTATED_FILES, ...Object.keys(MINUTES)];
  expect(named.filter((file) => !FILES.includes(file))).toEqual([]);
});

it('each slow file is either in the common part or in a job', () => {
  const slow = FILES.filter((file) => /\.(real|install|container)\.test\.ts$/.test(file));
  const isMisplaced = (file: string) =>
    CONSTANT_FILES.includes(file) === ROTATED_FILES.includes(file);
  expect(slow.filter(isMisplaced)).toEqual([]);
});

it('the common part tests init, join and a power loss, with the machine to itself', () => {
  expect(CONSTANT_FILES.filter((file) => SERIAL_FILES.includes(file))).toEqual([
    'test/machines/power-loss.real.test.ts',
  ]);
});

it.each([1, 6, 9, 18])('%i shares have each job once, and each has its mutants', (count) => {
  const runs = sharesOf(count).flatMap(jobsOf);
  for (const job of JOBS) {
    const isMutants = job.suite === 'mutants' || job.files.includes(MUTANTS_FILE);
    expect(runs.filter((one) => one === job)).toHaveLength(isMutants ? count : 1);
  }
});

it('each job fits into the 20 minutes that the common part leaves', () => {
  expect(JOBS.filter(({ minutes }) => minutes > 20)).toEqual([]);
});

it.each(sharesOf(12))('the part %s of a release fits into 45 minutes', (share) => {
  // The files that run side by side take about seven.
  expect(minutesOf(jobsOf(share).filter(({ alone }) => alone))).toBeLessThanOrEqual(38);
});
