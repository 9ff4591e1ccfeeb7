/** A command is a list of steps. Each can be repeated, so running the command again continues it. */

import { messageOf } from '../../base/errors.ts';
import { type JobFailure, JobFailures } from '../../ctl/job-failures.ts';
import type { Terminal } from '../../ctl/session.ts';
import { clock } from '../programs.ts';

const POLL_MS = 250;
/** A clone can take hours, and each check may log in to etcd, which hashes the password. */
const BUSY_POLL_MS = 1000;
const REPORT_MS = 10_000;
/** A wait fails when one reason has held for this long in all. */
const STALL_MS = 120_000;

export interface Step {
  readonly title: string;
  /** What a dry run shows below the title. */
  readonly details?: readonly string[];
  /** Resolves with `pause` if the operator has to act before the next step. */
  run(): Promise<unknown>;
}

/** @returns whether all steps were carried out */
export async function runSteps(
  terminal: Terminal,
  steps: readonly Step[],
  dryRun = false,
): Promise<boolean> {
  for (const [index, { title, details = [], run }] of steps.entries()) {
    terminal.say(`[${index + 1}/${steps.length}] ${title}`);
    if (dryRun) for (const line of details) terminal.say(`      ${line}`);
    else if ((await run()) === 'pause') return false;
  }
  if (dryRun) terminal.say('This was a dry run; nothing was changed.');
  return !dryRun;
}

/** Null: done. Otherwise what is awaited; `busy` marks work that has no time limit, such as a clone. */
export type Awaited = string | { readonly busy: string } | JobFailure | null;

export async function waitFor(terminal: Terminal, check: () => Promise<Awaited>): Promise<void> {
  const spentMs = new Map<string, number>();
  const failures = new JobFailures();
  let reportedAt = clock.now();
  let checkedAt = reportedAt;
  for (;;) {
    const awaited = await check().catch(messageOf);
    if (awaited === null) return;
    const now = clock.now();
    const {
      busy,
      why: reason = busy ?? '',
      attempt,
    }: Partial<JobFailure & { busy: string }> = typeof awaited === 'string'
      ? { why: awaited }
      : awaited;
    // Numbers are left out, so that a duration in a message does not count as progress.
    const kind = reason.replace(/\d+/g, '');
    if (busy === undefined) spentMs.set(kind, (spentMs.get(kind) ?? 0) + now - checkedAt);
    checkedAt = now;
    const repeated = attempt === undefined ? null : failures.note({ attempt, why: reason }, now);
    if (repeated !== null || (spentMs.get(kind) ?? 0) > STALL_MS)
      throw new Error(
        `${repeated ?? reason}. See journalctl -u 'tenure*'; once the cause is removed, run this command again to continue`,
      );
    if (now - reportedAt >= REPORT_MS) {
      terminal.say(`      waiting: ${reason}`);
      reportedAt = now;
    }
    await clock.wait(typeof awaited === 'string' ? POLL_MS : BUSY_POLL_MS);
  }
}

/** @throws Error if there are problems, after naming them all */
export function refuseProblems(terminal: Terminal, problems: readonly string[]): void {
  if (problems.length === 0) return;
  for (const problem of problems) terminal.warn(`  - ${problem}`);
  const count = problems.length === 1 ? '1 problem' : `${problems.length} problems`;
  throw new Error(`${count} found; nothing was changed`);
}
