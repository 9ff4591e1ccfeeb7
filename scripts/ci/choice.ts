/** Which jobs a run takes, in which order, and which of them still fit into its time. */
import { shareOf } from '../../test/mutants/share.ts';
import { COMMON_JOBS, isSelectedBy, type Job, SLOW_JOBS } from './jobs.ts';
import { hasPassedWithItsInputs, secondsOf } from './record.ts';

export const PARTS = ['common', 'changed', 'rotated', 'first-half', 'second-half'] as const;

export interface Request {
  /** Absent: the common part, the changed jobs and the rotation. */
  readonly part?: (typeof PARTS)[number] | undefined;
  /** `K/N`: only every Nth slow job is in the rotation. */
  readonly share?: string | undefined;
  /** Null: unknown, so every job counts as changed. */
  readonly changed: readonly string[] | null;
  /** Where the rotation begins. */
  readonly turn: number;
}

/** With a time limit, the clock is read at least this often, unless one job takes longer. */
const BATCH_SECONDS = 360;
/** The recorded times are those with cached images and packages, which a new machine has to build first. */
const BUILD_SECONDS = 480;

export function chosenJobs({ part, share, changed, turn }: Request): readonly Job[] {
  const due = SLOW_JOBS.filter((job) => !hasPassedWithItsInputs(job));
  const selected = due
    .filter((job) => changed === null || job.inputs !== undefined || isSelectedBy(job, changed))
    .toSorted((one, other) => secondsOf(one) - secondsOf(other));
  const own = shareOf(SLOW_JOBS, share).filter((job) => due.includes(job));
  const rotated = [...own.slice(turn % own.length), ...own.slice(0, turn % own.length)];
  if (part === undefined) return [...new Set([...COMMON_JOBS, ...selected, ...rotated])];
  const half = (number: number): Job[] =>
    [...COMMON_JOBS, ...due].filter((job) => job.half === number);
  return {
    common: COMMON_JOBS,
    changed: selected,
    rotated,
    'first-half': half(1),
    'second-half': half(2),
  }[part];
}

/** @param batch jobs that one command runs */
export function estimateOf(batch: readonly Job[]): number {
  const shared = batch.reduce((sum, job) => sum + secondsOf(job) / (job.workers ?? 1), 0);
  return Math.max(shared, ...batch.map(secondsOf));
}

/**
 * The first waiting job that can end in time, with the test files that run beside it. The common jobs always start.
 * @param secondsLeft null: no limit
 */
export function nextBatch(waiting: readonly Job[], secondsLeft: number | null): readonly Job[] {
  const left = secondsLeft ?? Number.POSITIVE_INFINITY;
  const needs = (job: Job): number =>
    secondsOf(job) + (job.name.startsWith('test/') || job.name === 'site' ? 0 : BUILD_SECONDS);
  const [first, ...others] = waiting.filter(
    (job) => COMMON_JOBS.includes(job) || needs(job) <= left,
  );
  if (first === undefined) return [];
  const batch = [first];
  const limit = secondsLeft === null ? left : Math.min(left, BATCH_SECONDS);
  for (const next of others) {
    if (first.workers === undefined) break;
    if (
      next.workers !== undefined &&
      estimateOf([...batch, next]) <= Math.max(limit, secondsOf(first))
    )
      batch.push(next);
  }
  return batch;
}
