/** Adds to the report of `doctor` what only the cluster knows: since when, silences, and findings that tenurectl could not check. Pure. */

import { contradictionOf } from '../../health/contradictions.ts';
import { belongsTo } from '../../health/crowds.ts';
import { allFindings, examine, type Report } from '../../health/examine.ts';
import { diagnosticsOf, type Facts, leaderOf } from '../../health/facts.ts';
import { checkOf, findingKey } from '../../health/identity.ts';
import { explain, maintenanceIn } from '../../health/maintenance.ts';
import { withPossibleSteps } from '../../health/quorum-loss.ts';
import { silenceOf } from '../../health/silences.ts';
import { withSince } from '../../health/since.ts';
import { summarize } from '../../health/summary.ts';
import { isReplaced, isUnjudged } from '../../health/unjudged.ts';
import { verdictOf } from '../../health/verdict.ts';
import type { Finding, HealthSummary, TrackedFinding, Verdict } from '../../protocol/health.ts';
import type { OtherSite } from '../../protocol/other-site.ts';
import { withRunbook } from '../../protocol/runbooks.ts';

export interface DoctorReport extends Report {
  /** Without `since` while the cluster has not confirmed them. */
  readonly findings: readonly (Finding & Partial<TrackedFinding>)[];
  readonly verdict?: Verdict;
  readonly summary?: HealthSummary;
  readonly maintenance?: readonly string[];
  readonly otherSite?: OtherSite;
}

export function examineWithHistory(facts: Facts): DoctorReport {
  const report = examine(facts);
  if (!facts.status.known) {
    const findings = report.findings.map(withRunbook);
    return { ...report, findings, summary: summarize(facts, findings), maintenance: [] };
  }
  const [status, { now }] = [facts.status.value, facts];
  const tracked = new Map(status.health?.findings.map((one) => [findingKey(one), one]));
  const own = report.findings.map((finding) => {
    const known = tracked.get(findingKey(finding));
    const maintenance = known ? known.maintenance : explain(finding, status, { now });
    const silenced = silenceOf(status.silences, finding, now);
    return {
      ...(known ? withSince({ ...finding, since: known.since }, now) : finding),
      ...(maintenance && { maintenance }),
      ...(silenced && { silenced }),
    };
  });
  for (const finding of allFindings(report)) tracked.delete(findingKey(finding));
  const added = [...tracked.values()]
    .filter((finding) => couldMiss(facts, report, finding))
    .map((finding) => withPossibleSteps(facts, finding));
  const { error = [], warning = [] } = Object.groupBy(
    [...own, ...added],
    ({ severity }) => severity,
  );
  const summary = summarize(facts, [...error, ...warning]);
  const passes = (check: string): boolean =>
    !added.some((finding) => checkOf(finding) === check) &&
    (check !== 'failover' || summary.survivesMachineLoss !== null);
  const findings = [...error, ...warning].map(withRunbook);
  const maintenance = maintenanceIn(status, now);
  const isComplete = report.unchecked.every(({ permanent }) => permanent);
  const found = allFindings(report);
  return {
    ...report,
    verdict: verdictOf(facts, status, { findings, suspected: [], found, maintenance, isComplete }),
    errors: error.filter(({ silenced }) => !silenced).length,
    warnings: warning.filter(({ silenced }) => !silenced).length,
    findings,
    passed: report.passed.filter(passes),
    partlyPassed: report.partlyPassed.filter(passes),
    summary,
    maintenance,
  };
}

/** Otherwise tenurectl has newer facts than the cluster, and the finding is gone. */
function couldMiss(
  facts: Facts,
  { unchecked, findings }: Report,
  finding: TrackedFinding,
): boolean {
  // The cluster has joined the findings that tenurectl lists one by one.
  if (findings.some((one) => belongsTo(one, finding))) return false;
  if (isReplaced(findings, finding)) return false;
  if (isUnjudged(facts, findings, finding)) return true;
  const gaps = unchecked.filter(({ checks }) => checks.includes(checkOf(finding)));
  if (finding.unverified) return gaps.length > 0;
  if (!finding.costly) return facts.services?.known !== true && checkOf(finding) !== 'failover';
  const about = finding.member ?? leaderOf(facts) ?? '';
  if (diagnosticsOf(facts, about) === undefined) return true;
  const isIncomplete = gaps.some(({ member, permanent }) => member === about && !permanent);
  return isIncomplete && contradictionOf(facts, finding) === null;
}
