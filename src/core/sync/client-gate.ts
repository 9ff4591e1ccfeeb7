/**
 * The client gate (`door`): a primary restarted in place rejects clients until the required synchronous standbys have
 * all recovered WAL, which may contain unconfirmed commits (field D39). A former primary that may have lost WAL starts
 * behind the gate as a standby, and keeps it closed through a promotion (rule S14).
 */
import { isWalUnverified } from '../memory/verified-wal.ts';
import type { ClusterView } from '../model/cluster.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Decision, Observation, SqlFacts, Step } from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { memberNamed, runningJob, runsAsStandby, type Situation } from '../situation.ts';
import { includesName, parseRequirement } from './quorum.ts';
import { confirmedLsn } from './unconfirmed-commits.ts';

interface View {
  readonly settings: Pick<Settings, 'synchronousMode'>;
  readonly cluster: Pick<ClusterView, 'sync'>;
}

/**
 * Whether a start or restart as primary closes the client gate. It does so even if the mode was just turned off: while
 * `/sync` exists, the mode may be on again before the start ends.
 */
export function clientGateFor({ sync }: Pick<ClusterView, 'sync'>): { readonly door?: true } {
  if (sync === null) return {};
  return sync.standbys.length > 0 || sync.unreadable === true ? { door: true } : {};
}

/** Whether the required standbys have all WAL that recovery found. */
function standbysHaveRecoveredWal({ memory, cluster }: Observation, sql: SqlFacts): boolean {
  const { recovered } = memory.streaming;
  if (recovered === null) return false;
  const confirmed = confirmedLsn(sql);
  if (confirmed !== null && confirmed >= recovered.lsn) return true;
  return cluster.known && membersReportWal(cluster.value, sql, recovered.lsn);
}

/** A cascading standby confirms nothing to the primary, but its member key shows that it has the WAL. */
function membersReportWal({ members }: ClusterView, sql: SqlFacts, lsn: number): boolean {
  const required = parseRequirement(sql.synchronousStandbyNames);
  if (required === null || required.count === 0) return false;
  const holders = members.filter(
    ({ name, role, state, timeline, position }) =>
      includesName(required.names, name) &&
      role === 'replica' &&
      state === 'running' &&
      timeline === sql.timeline &&
      (position ?? 0) >= lsn,
  );
  return holders.length >= required.count;
}

/** Whether neither PostgreSQL nor `/sync` relies on a standby. */
function requiresNoStandby({ settings, cluster }: View, sql: SqlFacts): boolean {
  if (settings.synchronousMode === 'off') return cluster.sync === null;
  const required = parseRequirement(sql.synchronousStandbyNames);
  // A value that names no fixed set is the user's own and carries no guarantee.
  if (required === null) return true;
  return clientGateFor(cluster).door === undefined && required.count === 0;
}

/**
 * The step that opens the client gate, if it is closed and may be opened.
 * @param cluster null if etcd is unreachable; then only the standbys' confirmations count
 */
export function openGateSteps(
  observation: Observation,
  cluster: ClusterView | null,
): readonly Step[] {
  const { postgres, settings } = observation;
  if (postgres.doorShut !== true || !postgres.sql.known || postgres.sql.value.inRecovery) return [];
  const sql = postgres.sql.value;
  const free = cluster !== null && requiresNoStandby({ settings, cluster }, sql);
  const isSafe = standbysHaveRecoveredWal(observation, sql) && !hasShortFiles(observation);
  return free || isSafe ? [{ do: 'openDoor' }] : [];
}

/** The daemon withdraws this after a limited time, so it never keeps the gate closed for good. */
function hasShortFiles({ name, cluster }: Observation): boolean {
  return cluster.known && memberNamed(cluster.value, name)?.tenure?.shortFiles === true;
}

/** A former primary that has given way serves reads once it has caught up with the new leader, or in a pause. */
export function withStandbyGateOpened(decided: Decision, situation: Situation): Decision {
  const { observation, otherLeader } = situation;
  const { postgres, memory, settings } = observation;
  if (postgres.doorShut !== true || !runsAsStandby(situation)) return decided;
  if (runningJob(observation) !== null || decided.steps.some((step) => step.do === 'startJob'))
    return decided;
  // A member that never streams cannot tell when it has caught up.
  const follows = otherLeader !== null && (!isWalUnverified(memory) || settings.tags.nostream);
  if (!follows && !settings.paused) return decided;
  return { ...decided, steps: [...decided.steps, { do: 'openDoor' }] };
}

/** Explains, for the log, why the client gate stays closed or opens. */
export function describeClientGate(
  observation: Observation,
  sql: SqlFacts,
  opens: boolean,
): string {
  const lsn = observation.memory.streaming.recovered?.lsn ?? sql.currentLsn ?? 0;
  const names = sql.synchronousStandbyNames;
  if (!opens && hasShortFiles(observation))
    return 'rejecting client connections: a file of a table or index has become shorter; comparing it with the standbys';
  if (!opens)
    return `rejecting client connections: commits up to ${formatLsn(lsn)} may never have been confirmed; waiting for standbys (${names}) to flush them`;
  return standbysHaveRecoveredWal(observation, sql)
    ? `accepting client connections: standbys (${names}) have all WAL up to ${formatLsn(lsn)}`
    : 'accepting client connections: no synchronous standby is required';
}
