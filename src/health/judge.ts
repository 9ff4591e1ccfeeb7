/** Builds `health` of the cluster status. Pure. */
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { ClusterHealth, TrackedFinding } from '../protocol/health.ts';
import type { Evidence } from './evidence.ts';
import { type Facts, step } from './facts.ts';
import { isRaised } from './identity.ts';
import { maintenanceIn } from './maintenance.ts';
import { tenurectl } from './remedies.ts';
import { silenceOf } from './silences.ts';
import { summarize } from './summary.ts';

/** The texts of these findings quote what only an admin may read. The status may be open to anyone. */
const WITHOUT_DETAILS: Readonly<Record<string, string>> = {
  'api.sample-password': 'A configuration file has a value that must be replaced.',
  'hba.rules-differ': "The pg_hba rules differ from another member's.",
  'hba.session-excluded': 'A session comes from outside tenure.client_networks.',
  'hba.void-behind-proxy': 'A pg_hba rule is void behind HAProxy and PgBouncer.',
  'poolers.roles-missing': "A pooler's auth_file lacks some roles.",
};

export function healthOf(
  { facts, report }: Evidence,
  status: ClusterStatus,
  open: readonly TrackedFinding[],
  suspected: readonly TrackedFinding[],
): ClusterHealth {
  const findings = open
    .map((finding) => {
      const silenced = silenceOf(status.silences, finding, facts.now);
      return { ...forViewers(facts, finding), ...(silenced && { silenced }) };
    })
    .sort((a, b) => (order(a) < order(b) ? -1 : 1));
  const planned = maintenanceIn(status, facts.now);
  const maintenance =
    planned.length > 0 ? planned : [...new Set(findings.flatMap((one) => one.maintenance ?? []))];
  const uncertain =
    facts.members.some(({ diagnostics }) => !diagnostics.known) ||
    report.unchecked.some(({ permanent }) => !permanent) ||
    suspected.some(({ costly }) => costly || status.state !== 'healthy');
  const quiet = uncertain ? 'unknown' : 'ok';
  return {
    level: findings.find(isRaised)?.severity ?? (maintenance.length > 0 ? 'maintenance' : quiet),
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
  const problem = WITHOUT_DETAILS[finding.id];
  if (problem === undefined) return finding;
  return {
    ...finding,
    problem,
    impact: 'The wrong clients may be admitted or rejected.',
    remedy: [step('Show the details and the remedy, as an admin', tenurectl(facts, 'doctor'))],
  };
}
