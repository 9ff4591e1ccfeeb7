/** .ci/ledger.json: the last result of each job, and what these results prove. */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import type { Outcome } from './execute.ts';
import type { Job } from './jobs.ts';

export interface Entry extends Omit<Outcome, 'results'> {
  readonly key: string;
  readonly passed: boolean;
  /** What failed last under this key. Beside `passed`, it means that the job is flaky. */
  readonly failure?: string | undefined;
  /** The keys under which the job has found a safety violation. */
  readonly blocked?: readonly string[] | undefined;
  /** The reason for each skipped test, by its file and its position there. */
  readonly skipped?: Readonly<Record<string, Readonly<Record<string, string>>>> | undefined;
}
export type Ledger = Readonly<Record<string, Entry>>;

export const readLedger = (file: string): Ledger =>
  existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : {};

/** One line for each job, so that the ledgers of two runs merge in git. Jobs that no longer exist are dropped. */
export function writeLedger(file: string, ledger: Ledger, jobs: readonly Job[]): void {
  const names = jobs.map(({ name }) => name).filter((name) => name in ledger);
  const lines = names.sort().map((name) => `"${name}": ${JSON.stringify(ledger[name])}`);
  writeFileSync(`${file}.${process.pid}`, `{\n${lines.join(',\n')}\n}\n`);
  renameSync(`${file}.${process.pid}`, file);
}

export function entryAfter(before: Entry | undefined, key: string, outcome: Outcome): Entry {
  const { results, ...measured } = outcome;
  const [failed] = results.flatMap(({ failures }) => failures);
  const violated = results.some(({ violation }) => violation);
  const skipped = results
    .filter(({ skips }) => skips.length > 0)
    .map(({ file, skips }) => [file, Object.fromEntries(skips.map((one) => [one.at, one.reason]))]);
  return {
    key,
    passed: failed === undefined,
    failure: failed?.test ?? (before?.key === key ? before.failure : undefined),
    blocked: violated ? [...(before?.blocked ?? []), key] : before?.blocked,
    ...measured,
    skipped: failed === undefined && skipped.length > 0 ? Object.fromEntries(skipped) : undefined,
  };
}

export const BLOCKED = 'blocked by a safety violation';

/** Why each job lacks a pass. A job that has one is not in the result. */
export function missingIn(ledger: Ledger, keys: ReadonlyMap<Job, string>): Map<Job, string> {
  function whyNotPassed(job: Job): string | undefined {
    const entry = ledger[job.name];
    if (entry === undefined) return 'has never run';
    if (entry.blocked?.includes(keys.get(job) ?? '')) return BLOCKED;
    if (entry.key !== keys.get(job)) return 'its inputs have changed';
    return entry.passed ? undefined : `failed: ${entry.failure}`;
  }

  /** A job may leave a test to another job of that file, such as one on another version. One of them must run it. */
  function whySkipped(job: Job): string | undefined {
    for (const [file, reasons] of Object.entries(ledger[job.name]?.skipped ?? {})) {
      const others = [...keys.keys()].filter(({ files }) => files.includes(file));
      if (others.some(whyNotPassed)) continue;
      for (const [at, reason] of Object.entries(reasons))
        if (others.every(({ name }) => ledger[name]?.skipped?.[file]?.[at] !== undefined))
          return `every job skips a test of ${file}: ${reason}`;
    }
    return undefined;
  }

  const missing = new Map<Job, string>();
  for (const job of keys.keys()) {
    const why = whyNotPassed(job) ?? whySkipped(job);
    if (why !== undefined) missing.set(job, why);
  }
  return missing;
}
