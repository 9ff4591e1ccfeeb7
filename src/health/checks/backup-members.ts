/** Whether every member that may become the primary would archive to the cluster's repository. */
import { diagnosticsOf, type Facts, mayBePrimary, need, type Results, step } from '../facts.ts';

const IMPACT = 'While it is the primary, new commits cannot be restored and no backup is taken.';

/** Whether a member has `tenure.backup`, from `/config` or from its file. */
export function wantsBackups(facts: Facts): boolean {
  return facts.members.some(({ name }) => diagnosticsOf(facts, name)?.backup.enabled);
}

export function* checkBackupMembers(facts: Facts): Results {
  if (!wantsBackups(facts)) return;
  for (const { name } of facts.members.filter((one) => mayBePrimary(facts, one.name))) {
    yield* checkEachRepository(facts, name);
    const cause = yield* causeOn(facts, name);
    if (cause !== null)
      yield {
        id: 'backup.member-cannot-archive',
        severity: 'error',
        member: name,
        problem: `${name} cannot archive to the repository: ${cause.why}.`,
        impact: IMPACT,
        remedy: [step(cause.remedy)],
      };
  }
}

/** With two repositories, the member's WAL is safe while it can use one. */
function* checkEachRepository(facts: Facts, name: string): Results {
  const { problem, secondProblem } = diagnosticsOf(facts, name)?.backup ?? {};
  if (problem === undefined || secondProblem === undefined) return;
  const problems = [yield* need(name, problem), yield* need(name, secondProblem)];
  const hasNone = problems.every(Boolean);
  for (const [index, why] of problems.entries())
    if (why)
      yield {
        id: 'backup.member-cannot-archive',
        severity: hasNone ? 'error' : 'warning',
        member: name,
        subject: `repo${index + 1}`,
        problem: `${name} cannot archive to repository ${index + 1}: ${why}.`,
        impact: hasNone
          ? IMPACT
          : 'While it is the primary, only the other repository gets WAL and backups.',
        remedy: [step(`Remove the cause on ${name}.`)],
      };
}

function* causeOn(facts: Facts, name: string): Results<{ why: string; remedy: string } | null> {
  const member = diagnosticsOf(facts, name);
  if (member === undefined) return null;
  const { backup, archive } = member;
  if (!backup.enabled)
    return {
      why: 'it has no tenure.backup',
      remedy: 'Set tenure.backup for all members with tenurectl edit-config.',
    };
  const problem = backup.secondProblem ? null : yield* need(name, backup.problem);
  if (problem !== null) return { why: problem, remedy: `Remove the cause on ${name}.` };
  if (!archive.known || archive.value.mode !== 'off') return null;
  return {
    why: 'archive_mode is off',
    remedy: 'Remove any setting that turns it off, and run tenurectl restart --rolling.',
  };
}
