/** The one verdict that the status, `list`, `why`, `doctor`, the dashboard and the notifications show. Pure. */
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { ClusterHealth, Finding, TrackedFinding, Verdict } from '../protocol/health.ts';
import { NO_REPORT_YET } from '../protocol/problem-texts.ts';
import { WEAK_COMMIT_IDS } from './checks/commits.ts';
import { kindOf } from './checks/index.ts';
import { lacksOnlyRestPort } from './checks/paths.ts';
import { type Facts, statusOf } from './facts.ts';
import { isRaised } from './identity.ts';
import { ISOLATED, isIsolated, mayBeIsolated } from './isolation.ts';
import { mayServe, streamsFromLeader } from './slow-members.ts';

type Shown = Finding & Partial<TrackedFinding>;
type Commits = Pick<Verdict, 'writes' | 'copies' | 'commits'>;

export interface Judged extends Pick<ClusterHealth, 'maintenance'> {
  /** Every check has run, and no finding waits for its confirmation. */
  readonly isComplete: boolean;
  /** The findings that count, with the silenced ones and those that maintenance explains. */
  readonly findings: readonly Shown[];
  /** The findings that have not lasted long enough to count. */
  readonly suspected: readonly Shown[];
  /** All that the checks have found in this run, with the consequences of others. */
  readonly found: readonly Finding[];
}

export function verdictOf(facts: Facts, status: ClusterStatus, judged: Judged): Verdict {
  const commits = commitsOf(facts, status, judged);
  const move = plannedMove(status);
  // An outage is shown at once, although its finding causes no alert until it has lasted.
  const isOutage =
    commits.writes !== 'work' && move === null && !isElecting(status) && !mayBeIsolated(status);
  // The finding that says so may have been replaced by its cause.
  const isUrgent = (one: Finding): boolean =>
    isAboutWrites(status, one) || (commits.writes !== 'unknown' && one.severity === 'error');
  const urgent = isOutage ? judged.suspected.filter(isUrgent) : [];
  const worst = worstOf(status, [...judged.findings, ...urgent].filter(isRaised));
  if (isElecting(status) && move === null && worst?.severity !== 'error')
    return { level: worst?.severity ?? 'unknown', headline: 'The leader is changing.', ...commits };
  if (worst !== undefined) return { level: worst.severity, headline: worst.problem, ...commits };
  const planned =
    judged.maintenance[0] ?? judged.findings.find((one) => one.maintenance)?.maintenance ?? move;
  if (planned !== null) return { level: 'maintenance', headline: sentence(planned), ...commits };
  const level =
    judged.isComplete && commits.writes !== 'wait' && commits.writes !== 'fail' ? 'ok' : 'unknown';
  return { level, headline: withoutAlert(level, judged), ...commits };
}

const sentence = (text: string): string => (text.endsWith('.') ? text : `${text}.`);

function withoutAlert(level: 'ok' | 'unknown', { findings, suspected }: Judged): string {
  const unconfirmed = suspected.find(isRaised);
  if (unconfirmed) return `The checks are confirming a finding: ${unconfirmed.problem}`;
  if (level === 'unknown') return 'No fault is known, but the checks are incomplete.';
  return findings.length > 0 ? 'All findings are silenced.' : 'The cluster is healthy.';
}

/** A switchover or a restart of the leader stops the writes on purpose. */
function plannedMove({ members, leader }: ClusterStatus): string | null {
  const { name, job } = members.find((one) => one.name === leader?.name) ?? {};
  if (job?.kind === 'handover') return `${name} is switching over`;
  return job?.kind === 'restart' ? `${name} is restarting` : null;
}

/** While every daemon answers, an election is most often the second half of a switchover, and takes a moment. */
function isElecting({ state, members }: ClusterStatus): boolean {
  return (
    state === 'failover_in_progress' &&
    members.every((one) => one.state !== 'unknown' || one.drained !== undefined)
  );
}

/** A standby can make the commits wait, but only a fault of the leader or the cluster makes them fail. */
function stopsWrites({ leader }: ClusterStatus, { id, severity, member }: Finding): boolean {
  const { stopsWrites: effect } = kindOf(id);
  if (severity !== 'error' || effect === undefined) return false;
  return effect === 'wait' || member === null || member === leader?.name;
}

function isAboutWrites(status: ClusterStatus, finding: Finding): boolean {
  const { id, member } = finding;
  return (
    id === ISOLATED ||
    stopsWrites(status, finding) ||
    (id === 'failover.member-down' && member === status.leader?.name)
  );
}

/** What stops the writes comes first, then what endangers the commits, then the other errors. */
function worstOf(status: ClusterStatus, findings: readonly Shown[]): Shown | undefined {
  const current = findings.filter(({ unverified }) => !unverified);
  const errors = [...current, ...findings].filter(({ severity }) => severity === 'error');
  return (
    current.find(({ id }) => id === ISOLATED) ??
    current.find((one) => one.severity === 'error' && isAboutWrites(status, one)) ??
    current.find(({ id }) => id === 'failover.single-copy') ??
    errors[0] ??
    current[0] ??
    findings[0]
  );
}

const without = (writes: 'fail' | 'unknown', commits: string): Commits => ({
  writes,
  copies: null,
  commits,
});

function commitsOf(facts: Facts, status: ClusterStatus, judged: Judged): Commits {
  const leader = statusOf(facts, status.leader?.name ?? '');
  const knowsNoMembers = !status.etcd.reachable && status.etcd.lastReadAt === null;
  if (isIsolated(facts) || knowsNoMembers)
    return without('unknown', `${status.source} cannot tell whether the cluster accepts writes.`);
  if (leader?.server?.inRecovery === false) return onPrimary(leader.name, status, judged);
  if (leader?.role === 'standby_leader')
    return without('unknown', 'This is a standby cluster, so writes go to its primary cluster.');
  if (leader?.server || leader?.job?.kind === 'promote')
    return without('fail', `No member accepts writes until ${leader.name} has been promoted.`);
  const mayWork =
    leader?.state === 'unknown' &&
    (leader.stale === NO_REPORT_YET || !status.etcd.reachable || mayBeIsolated(status));
  const serves = leader?.runs
    ? streamsFromLeader(status)
    : mayServe(status) && lacksOnlyRestPort(facts, leader?.name ?? '');
  if (leader && !mayWork && serves) return onPrimary(leader.name, status, judged);
  return mayWork || mayServe(status)
    ? without('unknown', `The leader ${leader?.name} does not answer, but may accept writes.`)
    : without('fail', 'No member accepts writes.');
}

function onPrimary(name: string, status: ClusterStatus, { found, findings }: Judged): Commits {
  const copies = status.commitCopies ?? null;
  const obstacle = found.find((one) => stopsWrites(status, one));
  if (obstacle !== undefined) {
    const writes = kindOf(obstacle.id).stopsWrites ?? 'fail';
    return { writes, copies, commits: `Writes on ${name} ${writes} (${obstacle.id}).` };
  }
  const accepts = `${name} accepts writes`;
  if (copies === null) return { writes: 'work', copies, commits: `${accepts}.` };
  if (copies === 1)
    return {
      writes: 'work',
      copies,
      commits: `${accepts}, but a new commit is on 1 machine only.`,
    };
  const isWeak = [...found, ...findings].some(({ id }) => WEAK_COMMIT_IDS.includes(id));
  const each = isWeak ? 'each synchronous commit' : 'each commit';
  return { writes: 'work', copies, commits: `${accepts}, and ${each} is on ${copies} machines.` };
}

/** A cluster with an error is never `healthy`, whichever check has found the error. */
export function withHealth(status: ClusterStatus, health: ClusterHealth): ClusterStatus {
  const isQuiet = ['healthy', 'failover_complete', 'recovery_in_progress'].includes(status.state);
  const errors = health.findings.filter((one) => isRaised(one) && one.severity === 'error');
  if (!isQuiet || errors.length === 0) return { ...status, health };
  const listed = ({ id }: Finding): boolean => status.faults?.some((one) => one.id === id) === true;
  const added = errors.filter((one) => !listed(one)).map(({ problem }) => problem);
  return { ...status, state: 'degraded', problems: [...status.problems, ...added], health };
}
