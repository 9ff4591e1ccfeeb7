/** Joins many findings of one kind, as a new collation library causes in hundreds of databases. Pure. */
import { type Facts, type Finding, step } from './facts.ts';
import { tenurectl } from './remedies.ts';
import { silenceOf } from './silences.ts';

/** Findings with the same id and member that are still announced one by one. */
const MOST = 10;

const SEVERAL = '(several)';

/** Whether `finding` is the `tracked` one, or a part of it if that was joined. */
export const belongsTo = (finding: Finding, tracked: Finding): boolean =>
  finding.id === tracked.id &&
  finding.member === tracked.member &&
  (finding.subject === tracked.subject || tracked.subject === SEVERAL);

/** @param findings errors first */
export function withCrowdsJoined(facts: Facts, findings: readonly Finding[]): Finding[] {
  const silences = facts.status.known ? facts.status.value.silences : undefined;
  const kindOf = (one: Finding): string =>
    JSON.stringify([one.id, one.member, silenceOf(silences, one, facts.now) !== undefined]);
  return [...Map.groupBy(findings, kindOf).values()].flatMap((group) => {
    const [first] = group;
    if (
      first?.subject === undefined ||
      group.length <= MOST ||
      silenceOf(silences, first, facts.now)
    )
      return group;
    return {
      ...first,
      subject: SEVERAL,
      problem: `${first.problem} There are ${group.length - 1} more findings of this kind.`,
      remedy: [step('List them with their remedies', tenurectl(facts, 'doctor'))],
    };
  });
}
