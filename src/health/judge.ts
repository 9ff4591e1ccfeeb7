/** Builds `health` of the cluster status. Pure. */
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { ClusterHealth, TrackedFinding } from '../protocol/health.ts';
import { withRunbook } from '../protocol/runbooks.ts';
import { kindOf } from './checks/index.ts';
import type { Evidence } from './evidence.ts';
import { allFindings } from './examine.ts';
import { type Facts, step } from './facts.ts';
import { isRaised } from './identity.ts';
import { maintenanceIn } from './maintenance.ts';
import { tenurectl } from './remedies.ts';
import { silenceOf } from './silences.ts';
import { withSince } from './since.ts';
import { summarize } from './summary.ts';
import { verdictOf } from './verdict.ts';

export function healthOf(
  { facts, report }: Evidence,
  status: ClusterStatus,
  open: readonly TrackedFinding[],
  suspected: readonly TrackedFinding[],
): ClusterHealth {
  const shown = (finding: TrackedFinding): TrackedFinding => {
    const silenced = silenceOf(status.silences, finding, facts.now);
    return {
      ...withRunbook(withSince(forViewers(facts, finding), facts.now)),
      ...(silenced && { silenced }),
    };
  };
  const findings = open.map(shown).sort((a, b) => (order(a) < order(b) ? -1 : 1));
  const planned = maintenanceIn(status, facts.now);
  const maintenance =
    planned.length > 0 ? planned : [...new Set(findings.flatMap((one) => one.maintenance ?? []))];
  const uncertain =
    facts.members.some(({ diagnostics }) => !diagnostics.known) ||
    report.unchecked.some(({ permanent }) => !permanent) ||
    suspected.some(({ costly }) => costly || status.state !== 'healthy');
  const quiet = uncertain ? 'unknown' : 'ok';
  const level =
    findings.find(isRaised)?.severity ?? (maintenance.length > 0 ? 'maintenance' : quiet);
  return {
    level,
    verdict: verdictOf(facts, status, {
      isComplete: !uncertain,
      maintenance,
      findings,
      suspected: suspected.map(shown),
      found: allFindings(report),
    }),
    checkedAt: status.collectedAt,
    summary: summarize(facts, [...open, ...report.findings]),
    findings,
    maintenance,
    unchecked: report.unchecked,
  };
}

const order = ({ severity, id, member, subject }: TrackedFinding): string =>
  [severity, id, member, subject].join(' ');

function forViewers(facts: Facts, finding: TrackedFinding): TrackedFinding {
  const { publicProblem: problem, publicImpact } = kindOf(finding.id);
  if (problem === undefined) return finding;
  return {
    ...finding,
    problem: typeof problem === 'string' ? problem : problem(finding.member ?? 'a member'),
    impact: publicImpact ?? 'The wrong clients may be admitted or rejected.',
    remedy: [step('Show the details and the remedy, as an admin', tenurectl(facts, 'doctor'))],
  };
}
