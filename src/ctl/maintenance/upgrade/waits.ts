/** What an upgrade and a restore in place wait for after their switch. Pure. */
import { jobFailureOf } from '../../../procedures/job-failures.ts';
import { liveMember, replayedBy } from '../../../procedures/members.ts';
import type { Step } from '../../../procedures/procedure.ts';
import type { Facts } from './facts.ts';

type Wait = Step<never, never>;

export function waitForJob(
  facts: Facts,
  name: string,
  what: string,
  advance: string | number = replayedBy(facts, name),
): Wait {
  const failure = jobFailureOf(name, liveMember(facts, name)?.live ?? {});
  return { kind: 'wait', why: failure ? `${what}; ${failure.why}` : what, advance, failure };
}

export function waitForClone(facts: Facts, name: string, what = 'Cloning'): Wait {
  const job = facts.status?.members.find((one) => one.name === name)?.job;
  const advance = `${job?.phase} ${job?.percent} ${replayedBy(facts, name)}`;
  return waitForJob(facts, name, `${what} ${name}`, advance);
}

/** Null: a backup has ended since then. @param since ISO 8601 */
export function waitForBackup({ status }: Facts, since: string): Wait | null {
  const backup = status?.backup;
  // pgBackRest records whole seconds.
  if ((backup?.last?.at ?? '').slice(0, 19) >= since.slice(0, 19)) return null;
  const cause = backup?.backupError && backup.running === null ? `: ${backup.backupError}` : '';
  const advance = JSON.stringify(backup?.running ?? null);
  return { kind: 'wait', why: `Waiting for the full backup${cause}`, advance };
}

/** A command that is run again later may find an incremental backup, whose label begins with that of its full one. */
export function backupLine({ status }: Facts): string {
  return `The full backup is ${status?.backup?.last?.label.split('_')[0]}.`;
}
