/** Whether every member that may become the primary would archive to the cluster's repository. */
import { diagnosticsOf, type Facts, mayBePrimary, need, type Results, step } from '../facts.ts';

/** Whether a member has `tenure.backup`, from `/config` or from its file. */
export function wantsBackups(facts: Facts): boolean {
  return facts.members.some(({ name }) => diagnosticsOf(facts, name)?.backup?.enabled);
}

export function* checkBackupMembers(facts: Facts): Results {
  if (!wantsBackups(facts)) return;
  for (const { name } of facts.members.filter((one) => mayBePrimary(facts, one.name))) {
    const cause = yield* causeOn(facts, name);
    if (cause !== null)
      yield {
        id: 'backup.member-cannot-archive',
        severity: 'error',
        member: name,
        problem: `${name} cannot archive to the repository: ${cause.why}.`,
        impact: 'While it is the primary, new commits cannot be restored and no backup is taken.',
        remedy: [step(cause.remedy)],
      };
  }
}

function* causeOn(facts: Facts, name: string): Results<{ why: string; remedy: string } | null> {
  const member = diagnosticsOf(facts, name);
  if (member === undefined) return null;
  const { backup, archive } = member;
  if (backup?.enabled === false)
    return {
      why: 'it has no tenure.backup',
      remedy: 'Set tenure.backup for all members with tenurectl edit-config.',
    };
  const problem = backup === undefined ? null : yield* need(name, backup.problem);
  if (problem !== null) return { why: problem, remedy: `Remove the cause on ${name}.` };
  if (!archive.known || archive.value.mode !== 'off') return null;
  return backup === undefined
    ? {
        why: 'its release ignores tenure.backup in /config',
        remedy: `Upgrade Tenure on ${name}, and run tenurectl restart --rolling.`,
      }
    : {
        why: 'archive_mode is off',
        remedy: 'Remove any setting that turns it off, and run tenurectl restart --rolling.',
      };
}
