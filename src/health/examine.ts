/** Runs every check over the facts. Pure. */

import { byCause } from './causes.ts';
import { backupAges, backupOf } from './checks/backup.ts';
import { remainingFaults } from './checks/faults.ts';
import { CHECKS } from './checks/index.ts';
import { contradictionOf } from './contradictions.ts';
import { type Facts, type Finding, type Unchecked, whySilent } from './facts.ts';
import { isLockedOut, withPossibleSteps } from './quorum-loss.ts';
import { withSudo } from './remedies.ts';
import { SLOW } from './slow-members.ts';

export interface Report {
  readonly cluster: string;
  readonly errors: number;
  readonly warnings: number;
  /** Errors first. */
  readonly findings: readonly Finding[];
  /** The findings that one of those explains. */
  readonly consequences: readonly Finding[];
  readonly unchecked: readonly (Unchecked & { readonly checks: readonly string[] })[];
  /** The checks that ran in full and found nothing. */
  readonly passed: readonly string[];
  /** The checks that found nothing and lack only the members whose daemons gave no answer. */
  readonly partlyPassed: readonly string[];
  /** The ages of the last backups. Absent without `tenure.backup`. */
  readonly backups?: string;
}

export const allFindings = ({ findings, consequences }: Report): Finding[] => [
  ...findings,
  ...consequences,
];

/** As errors, these prevent a failover and are the likely cause of other findings. */
const isEtcdOutage = ({ id }: Finding): boolean => id === 'etcd.unreachable' || id === 'etcd.alarm';

export function examine(facts: Facts): Report {
  // Keyed by content: several members may report the same fault of the cluster.
  const findings = new Map<string, Finding>();
  const unchecked = new Map<string, Report['unchecked'][number]>();
  const passed: string[] = [];
  const partlyPassed: string[] = [];
  const anyDiagnosed = facts.members.some(({ diagnostics }) => diagnostics.known);
  const backup = backupOf(facts);
  for (const [name, { run, applies }] of Object.entries(CHECKS)) {
    if (applies && !applies(facts)) continue;
    // One reason for a silent member, so that it is listed once.
    const results = [...run(facts)].map((result) =>
      'id' in result
        ? (contradictionOf(facts, result) ?? result)
        : { ...result, reason: whySilent(facts, result.member) ?? result.reason },
    );
    results.push(
      ...remainingFaults(
        facts,
        name,
        results.filter((one) => 'id' in one),
      ),
    );
    if (results.length === 0) passed.push(name);
    else if (
      anyDiagnosed &&
      results.every((one) => !('id' in one) && whySilent(facts, one.member) !== null)
    )
      partlyPassed.push(name);
    for (const result of results) {
      const key = JSON.stringify(result);
      if ('id' in result) findings.set(key, withSudo(facts, withPossibleSteps(facts, result)));
      else
        unchecked.set(key, {
          ...result,
          checks: [...new Set(unchecked.get(key)?.checks).add(name)],
        });
    }
  }
  const { causes: all, consequences } = byCause(facts, [...findings.values()]);
  const errors = all.filter(({ severity }) => severity === 'error');
  const warnings = all.filter(({ severity }) => severity === 'warning');
  const cause = isLockedOut(facts) ? 'certificates.locked-out' : 'etcd.no-quorum';
  const causes = errors.filter(({ id }) => id === cause);
  const outages = errors.filter(isEtcdOutage);
  const isSlow = all.some(({ id }) => id === SLOW);
  const holds = (check: string): boolean =>
    check !== 'failover' || (outages.length + causes.length === 0 && !isSlow);
  return {
    cluster: facts.scope,
    errors: errors.length,
    warnings: warnings.length,
    findings: [...new Set([...causes, ...outages, ...errors]), ...warnings],
    consequences,
    unchecked: [...unchecked.values()],
    passed: passed.filter(holds),
    partlyPassed: partlyPassed.filter(holds),
    ...(backup && { backups: backupAges(backup, facts.now) }),
  };
}
