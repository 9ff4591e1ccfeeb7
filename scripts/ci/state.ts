/** The plan of one run, which the steps of .ci/run share through a file. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Entry } from './queue.ts';

export interface Plan {
  readonly share: string;
  /** Empty: all parts. */
  readonly part: string;
  /** Null: no limit. */
  readonly minutes: number | null;
  /** Null: the changes are unknown, or this part does not need them. */
  readonly base: string | null;
  readonly areas: readonly string[];
  readonly waiting: readonly Entry[];
  readonly started: readonly Entry[];
}

export const readPlan = (folder: string): Plan =>
  JSON.parse(readFileSync(join(folder, 'plan'), 'utf8'));

export const writePlan = (folder: string, plan: Plan): void =>
  writeFileSync(join(folder, 'plan'), JSON.stringify(plan));

export const hasCommonPart = ({ part }: Plan): boolean => part === '' || part === 'common';

/** @param entry the job's place among the waiting ones, if it has one */
export function whyLeftOut({ part, share }: Plan, entry: Entry | undefined): string {
  if (entry !== undefined && entry.stage !== 'other shares')
    return `the time did not allow it (${purposeOf(entry, share)})`;
  if (part === '') return `not selected by a change, and not in share ${share}`;
  return `not in the ${part} part${part === 'rotated' ? ` of share ${share}` : ''}`;
}

export function purposeOf({ stage, area }: Entry, share: string): string {
  if (stage === 'share') return `share ${share}`;
  return area === undefined ? stage : `${stage} of ${area}`;
}
