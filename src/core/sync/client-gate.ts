/**
 * The client gate (`door`): a primary restarted in place rejects clients until the required synchronous standbys have
 * all recovered WAL, which may contain unconfirmed commits (field D39).
 */
import type { ClusterView } from '../model/cluster.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Observation, SqlFacts, Step } from '../model/model.ts';
import type { Settings } from '../model/settings.ts';
import { includesName, parseRequirement } from './quorum.ts';
import { confirmedLsn } from './unconfirmed-commits.ts';

interface View {
  readonly settings: Pick<Settings, 'synchronousMode'>;
  readonly cluster: Pick<ClusterView, 'sync'>;
}

/**
 * What a start as primary, or a restart, is given: a door, or none. Also where the mode was switched off a moment ago: as long
 * as `/sync` is there, it may count again before the start is over (simulator, b2-2-266).
 */
export function doorFor({ sync }: Pick<ClusterView, 'sync'>): { readonly door?: true } {
  if (sync === null) return {};
  return sync.standbys.length > 0 || sync.unreadable === true ? { door: true } : {};
}

/** Standbys hold everything that recovery found. */
function held({ memory, cluster }: Observation, sql: SqlFacts): boolean {
  const { recovered } = memory.streaming;
  if (recovered === null) return false;
  const confirmed = confirmedLsn(sql);
  if (confirmed !== null && confirmed >= recovered.lsn) return true;
  return cluster.known && heldBelow(cluster.value, sql, recovered.lsn);
}

/** One that streams from another standby confirms nothing here, and has it all the same (simulator, pb1-472). */
function heldBelow({ members }: ClusterView, sql: SqlFacts, lsn: number): boolean {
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

/** Nobody is asked to confirm anything, and nobody is named who would have to. */
function nobodyAsked({ settings, cluster }: View, sql: SqlFacts): boolean {
  if (settings.synchronousMode === 'off') return cluster.sync === null;
  const required = parseRequirement(sql.synchronousStandbyNames);
  // A form that names no fixed set is the user's own: nothing is promised under it.
  if (required === null) return true;
  return doorFor(cluster).door === undefined && required.count === 0;
}

/**
 * The step that opens the door, once it may be; none where it is open.
 * @param cluster null: the store cannot be read, and only what standbys confirm counts
 */
export function opening(observation: Observation, cluster: ClusterView | null): readonly Step[] {
  const { postgres, settings } = observation;
  if (postgres.doorShut !== true || !postgres.sql.known || postgres.sql.value.inRecovery) return [];
  const sql = postgres.sql.value;
  const free = cluster !== null && nobodyAsked({ settings, cluster }, sql);
  return free || held(observation, sql) ? [{ do: 'openDoor' }] : [];
}

/** What the door is shut for, or why it opens; for people. */
export function doorWhy(observation: Observation, sql: SqlFacts, opens: boolean): string {
  const lsn = observation.memory.streaming.recovered?.lsn ?? sql.currentLsn ?? 0;
  const names = sql.synchronousStandbyNames;
  if (!opens)
    return `rejecting client connections: commits up to ${formatLsn(lsn)} may never have been confirmed; waiting for standbys (${names}) to flush them`;
  return held(observation, sql)
    ? `accepting client connections: standbys (${names}) have all WAL up to ${formatLsn(lsn)}`
    : 'accepting client connections: no synchronous standby is required';
}
