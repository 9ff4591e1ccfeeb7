/** Runs the checks, and tells which facts each finding rests on. Pure. */
import type { TrackedFinding } from '../protocol/health.ts';
import { kindOf } from './checks/index.ts';
import { contradictionOf } from './contradictions.ts';
import { belongsTo, withCrowdsJoined } from './crowds.ts';
import { allFindings, examine, type Report } from './examine.ts';
import { type Facts, type Finding, leaderOf, statusOf, whySilent } from './facts.ts';
import { byKey, checkOf } from './identity.ts';
import { isReplaced, isUnjudged } from './unjudged.ts';

function tracked(facts: Facts, { findings }: Report): Map<string, Finding> {
  return byKey(withCrowdsJoined(facts, findings));
}

export class Evidence {
  readonly facts: Facts;
  readonly report: Report;
  /** With one for many of a kind, which `doctor` lists one by one. */
  readonly findings: ReadonlyMap<string, Finding>;
  #withoutDiagnostics: Report | undefined;
  #cheapFindings: ReadonlyMap<string, Finding> | undefined;

  constructor(facts: Facts) {
    this.facts = facts;
    this.report = examine(facts);
    this.findings = tracked(facts, this.report);
  }

  /** Whether a finding that was not found may stand all the same. @param gaps those that it had when it was found */
  mayHide(finding: TrackedFinding, gaps: readonly string[]): boolean {
    const found = allFindings(this.report);
    if (isReplaced(this.report.findings, finding)) return false;
    return (
      found.some((one) => belongsTo(one, finding)) ||
      isUnjudged(this.facts, found, finding) ||
      this.gaps(finding, finding.costly === true).some((gap) => !gaps.includes(gap))
    );
  }

  /** Whether it takes the members' diagnostics to find it. */
  isCostly(key: string): boolean {
    this.#cheapFindings ??= tracked(this.facts, this.#cheap);
    return !this.#cheapFindings.has(key);
  }

  /** Names the missing facts that could hide the finding. */
  gaps(finding: Finding, costly: boolean): string[] {
    const { facts } = this;
    if (finding.id === 'etcd.voter-down')
      return facts.status.known && facts.status.value.etcd.voters ? [] : ['voters'];
    if (contradictionOf(facts, finding) !== null) return [];
    const check = checkOf(finding);
    const within = ({ unchecked }: Report): Report['unchecked'] =>
      unchecked.filter(({ checks }) => checks.includes(check));
    const nameOf = ({ member, reason }: Report['unchecked'][number]): string =>
      member ?? reason.replace(/:.*|\d+/gs, '');
    if (costly)
      return [
        ...within(this.report).map(nameOf),
        ...facts.members.flatMap(({ name, diagnostics }) =>
          diagnostics.known ? [] : `${name}: diagnostics`,
        ),
      ];
    const about = finding.member ?? leaderOf(facts);
    const sources = [facts.services, facts.ownEtcd, facts.rotation].flatMap((one) =>
      one?.known === false ? one.why : [],
    );
    const gaps = within(this.report).filter(({ member, reason }) =>
      member === null
        ? sources.includes(reason) || kindOf(finding.id).needs === 'whole-check'
        : member === about &&
          within(this.#cheap).some((one) => one.member === member && one.reason === reason),
    );
    const isDown = about !== null && statusOf(facts, about)?.server === null;
    return [...gaps.map(nameOf), ...(isDown ? [about] : [])];
  }

  get #cheap(): Report {
    const { facts } = this;
    const diagnostics = { known: false, why: 'left out' } as const;
    this.#withoutDiagnostics ??= examine({
      ...facts,
      members: facts.members.map((one) =>
        whySilent(facts, one.name) ? one : { ...one, diagnostics },
      ),
    });
    return this.#withoutDiagnostics;
  }
}
