/** What the top of the page says about the cluster. */
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';
import type { ClusterHealth, TrackedFinding } from '../../protocol/health.ts';
import { count, label } from './format.ts';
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

/**
 * The title and the colour of the daemon's verdict, which `list`, `why` and `doctor` share.
 * @param live the status is current
 */
export function verdictOf(status: ClusterStatus, live: boolean): Mark {
  const health = live ? currentHealth(status) : null;
  if (health?.verdict === undefined) return UNKNOWN_VERDICT;
  const { level, writes } = health.verdict;
  const raised = health.findings.filter(isRaised);
  switch (level) {
    case 'error':
      if (writes === 'fail' || writes === 'wait') return { tone: 'bad', text: `Writes ${writes}` };
      return { tone: 'bad', text: tally(level, raised) };
    case 'warning':
      return { tone: 'warning', text: tally(level, raised) };
    case 'maintenance':
      return { tone: 'info', text: 'Planned maintenance' };
    case 'unknown':
      if (!areChecksRunning(status)) return UNKNOWN_VERDICT;
      return {
        tone: 'info',
        text: health.pending === 'first-checks' ? 'First checks running' : 'Checks running',
      };
    case 'ok':
      return withoutAlert(health);
  }
}

/** An outage sets the level before its finding is listed, and a count of lesser findings would then hide it. */
function tally(level: 'error' | 'warning', raised: readonly TrackedFinding[]): string {
  if (!raised.some(({ severity }) => severity === level)) return label(level);
  const errors = raised.filter(({ severity }) => severity === 'error').length;
  const warnings = raised.length - errors;
  const counts = [errors && count(errors, 'error'), warnings && count(warnings, 'warning')];
  return counts.filter(Boolean).join(', ');
}

function withoutAlert({ findings, summary }: ClusterHealth): Mark {
  if (findings.length > 0)
    return { tone: 'neutral', text: count(findings.length, 'silenced finding') };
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
