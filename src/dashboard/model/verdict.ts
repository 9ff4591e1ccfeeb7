/** What the top of the page says about the cluster. */
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';
import type { ClusterHealth, TrackedFinding } from '../../protocol/health.ts';
import { count } from './format.ts';
import { isWorking, type Mark } from './members.ts';

/** Several rounds of the checks. */
const CHECKS_OVERDUE_MS = 90_000;
const DAY_MS = 24 * 3_600_000;

const UNKNOWN_VERDICT: Mark = { tone: 'neutral', text: 'Unknown' };

export function isRaised({ silenced, maintenance }: TrackedFinding): boolean {
  return silenced === undefined && maintenance === undefined;
}

/** Null: the checks have not run, or not lately. */
export function currentHealth({ health, collectedAt }: ClusterStatus): ClusterHealth | null {
  if (!health?.checkedAt) return null;
  return Date.parse(collectedAt) - Date.parse(health.checkedAt) > CHECKS_OVERDUE_MS ? null : health;
}

/** The verdict waits for checks, and the status itself shows no fault. */
export function areChecksRunning(status: ClusterStatus): boolean {
  const isQuiet = status.state === 'healthy' || status.state === 'failover_complete';
  return currentHealth(status)?.pending !== undefined && isQuiet && status.members.every(isWorking);
}

/** What has been observed while the checks run. It is no verdict: logins, settings and backups may be untried. */
export function knownSoFar({ leader, members }: ClusterStatus): string {
  const standbys = members.filter(({ name }) => name !== leader?.name);
  const streaming = standbys.filter(({ state }) => state === 'streaming').length;
  const replication =
    standbys.length === 0
      ? 'it has no standby'
      : `${streaming} of ${count(standbys.length, 'standby')} ${streaming === 1 ? 'is' : 'are'} streaming`;
  return `Known so far: the leader ${leader?.name} answers, and ${replication}.`;
}

/** @param live the status is current */
export function verdictOf(status: ClusterStatus, live: boolean): Mark {
  if (!live) return UNKNOWN_VERDICT;
  const { state, procedure } = status;
  if (state === 'failover_in_progress' && !procedure?.running)
    return { tone: 'bad', text: 'Leader change in progress' };
  const raised = status.health?.findings.filter(isRaised) ?? [];
  if (raised.length > 0) return tally(raised);
  const health = currentHealth(status);
  if (areChecksRunning(status)) {
    const text = health?.pending === 'first-checks' ? 'First checks running' : 'Checks running';
    return { tone: 'info', text };
  }
  if (health === null || health.level === 'unknown' || state === 'unknown') return UNKNOWN_VERDICT;
  return withoutRaisedFindings(status, health);
}

function tally(raised: readonly TrackedFinding[]): Mark {
  const errors = raised.filter(({ severity }) => severity === 'error').length;
  const warnings = raised.length - errors;
  const counts = [errors && count(errors, 'error'), warnings && count(warnings, 'warning')];
  return { tone: errors > 0 ? 'bad' : 'warning', text: counts.filter(Boolean).join(', ') };
}

function withoutRaisedFindings(
  { state, procedure, members }: ClusterStatus,
  { level, findings, summary }: ClusterHealth,
): Mark {
  if (procedure?.running === false) return { tone: 'warning', text: 'Maintenance not finished' };
  if (level === 'maintenance' || procedure) return { tone: 'info', text: 'Planned maintenance' };
  if (findings.length > 0)
    return { tone: 'neutral', text: count(findings.length, 'silenced finding') };
  // A fault becomes a finding only after it has lasted some seconds.
  if (state === 'recovery_in_progress') return { tone: 'warning', text: 'Recovery in progress' };
  if (level !== 'ok' || state === 'degraded' || !members.every(isWorking))
    return { tone: 'warning', text: 'Degraded' };
  return summary.survivesMachineLoss
    ? { tone: 'good', text: 'Healthy' }
    : { tone: 'neutral', text: 'No findings' };
}

/** The last change of the primary within a day, and the last failover, which a switchover back must not hide. */
export function recentChanges({ failovers, collectedAt }: ClusterStatus): FailoverRecord[] {
  const recent = failovers.filter(
    ({ at, from, to }) =>
      at !== null && from !== to && Date.parse(collectedAt) - Date.parse(at) < DAY_MS,
  );
  const failover = recent.find(({ kind }) => kind === 'failover');
  return recent.filter((record, index) => index === 0 || record === failover);
}
