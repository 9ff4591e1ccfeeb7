/** record.json: the seconds that each job took on two cores, and the inputs with which it last passed. */
import { createHash } from 'node:crypto';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { find, ROOT } from '../../test/support/files.ts';
import { COMMON_JOBS, type Job, SLOW_JOBS } from './jobs.ts';

interface Recorded {
  readonly seconds: Readonly<Record<string, number>>;
  readonly passedInputs: Readonly<Record<string, string>>;
}

const FILE = join(import.meta.dirname, 'record.json');
const recorded: Recorded = JSON.parse(readFileSync(FILE, 'utf8'));

export const isRecorded = ({ name }: Job): boolean => name in recorded.seconds;

/** A job that has no record yet is taken to be a long one of its kind. */
export function secondsOf({ name, by, inputs }: Job): number {
  return recorded.seconds[name] ?? (by === 'files' && inputs === undefined ? 120 : 900);
}

function hashOf(glob: string): string {
  const hash = createHash('sha256');
  for (const file of find(glob).filter((path) => statSync(join(ROOT, path)).isFile()))
    hash.update(`${file}\0`).update(readFileSync(join(ROOT, file)));
  return hash.digest('hex').slice(0, 16);
}

export function hasPassedWithItsInputs({ name, inputs }: Job): boolean {
  return inputs !== undefined && recorded.passedInputs[name] === hashOf(inputs);
}

/** @param passed the seconds of the jobs that have just passed, by name. Jobs that no longer exist are dropped. */
export function record(passed: Readonly<Record<string, number>>): void {
  const jobs = [...COMMON_JOBS, ...SLOW_JOBS];
  const seconds = jobs.map(({ name }) => [name, passed[name] ?? recorded.seconds[name]]);
  const inputs = jobs.map(({ name, inputs }) => [
    name,
    inputs !== undefined && name in passed ? hashOf(inputs) : recorded.passedInputs[name],
  ]);
  const next = { seconds: Object.fromEntries(seconds), passedInputs: Object.fromEntries(inputs) };
  writeFileSync(FILE, `${JSON.stringify(next, null, 2)}\n`);
}
