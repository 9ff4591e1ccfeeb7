/**
 * Computes the status of a health check from its path, its parameters and a snapshot (C-3.2). Pure.
 *
 * `/`, `/primary` and `/leader` require both proven leadership and a PostgreSQL that accepts writes. Patroni checks
 * only the leader key, so its checks also pass during a promotion or demotion (D7).
 */
import { AHEAD, replicationState } from '../core/model/replication-state.ts';
import { textOf } from '../core/model/text.ts';
import { syncRole } from '../protocol/cluster-body.ts';
import type { Snapshot } from '../status/status.ts';
import {
  cachedView,
  holdsLeadership,
  servingPostgres,
  takesWrites,
  withLastHeard,
} from './facts.ts';
import { leaderPosition, parseBytes } from './lag.ts';

export type HealthStatus = 200 | 503;

type Check = (snapshot: Snapshot, query: URLSearchParams, path: string) => boolean;

interface Rule {
  readonly matches: (path: string) => boolean;
  readonly passes: Check;
  /** Whether `tag_<name>=<value>` parameters restrict it. */
  readonly tagged: boolean;
}

const contains =
  (...words: readonly string[]) =>
  (path: string): boolean =>
    words.some((word) => path.includes(word));

/** Patroni matches by substring, in this order: `/anything-leader-x` is a leader check (C-3.2). */
const RULES: readonly Rule[] = [
  { matches: contains('standby_leader', 'standby-leader'), passes: isStandbyLeader, tagged: false },
  { matches: contains('leader'), passes: isLeader, tagged: false },
  { matches: contains('master', 'primary', 'read-write'), passes: isPrimary, tagged: false },
  { matches: contains('replica'), passes: isReplica, tagged: true },
  {
    matches: (path) => path.includes('read-only') && !contains('sync', 'quorum')(path),
    passes: (snapshot, query) => isLeaderForReads(snapshot) || isReplica(snapshot, query),
    tagged: true,
  },
  // An unresponsive PostgreSQL counts as `unknown`, not as running (C-3.3).
  { matches: contains('health'), passes: (s) => servingPostgres(s) !== null, tagged: true },
  { matches: () => true, passes: passesSyncCheck, tagged: true },
];

/**
 * 200 when the check that `path` asks for passes, else 503. Query parameters: `lag`, `tag_…`, `drain`. With `drain`,
 * a replica that fails only for `noloadbalance` or `maximum_lag_on_reads` answers 404, on which HAProxy keeps its
 * sessions (`disable-on-404`). It answers 503 once it has been beyond that limit for some seconds, and at once if it
 * sorts text differently or has damaged data.
 */
export function check(
  path: string,
  query: URLSearchParams,
  snapshot: Snapshot,
): HealthStatus | 404 {
  const status = plainCheck(path, query, snapshot);
  const { settings } = snapshot;
  if (status === 200 || !isWithoutReads(snapshot) || !query.has('drain')) return status;
  if (snapshot.sortOrder === 'different' || snapshot.isDamaged) return status;
  const tags = { ...settings.tags, noloadbalance: false };
  const lagsForReads = snapshot.overdueForReads === true;
  const withReads: Snapshot = {
    ...snapshot,
    lagsForReads,
    sortOrder: 'same',
    settings: { ...settings, tags },
  };
  return plainCheck(path, query, withReads) === 200 ? 404 : 503;
}

function isWithoutReads({ settings, lagsForReads = false, sortOrder = 'same' }: Snapshot): boolean {
  return settings.tags.noloadbalance || lagsForReads || sortOrder !== 'same';
}

function plainCheck(path: string, query: URLSearchParams, snapshot: Snapshot): HealthStatus {
  const asked = path === '/' ? '/primary' : path;
  const rule = RULES.find(({ matches }) => matches(asked));
  if (!rule?.passes(snapshot, query, asked)) return 503;
  return !rule.tagged || hasTags(snapshot, query) ? 200 : 503;
}

/** Whether only the leader passes the check that `path` asks for. */
export function asksForPrimary(path: string): boolean {
  const passes = RULES.find(({ matches }) => matches(path))?.passes;
  return path === '/' || passes === isPrimary || passes === isLeader;
}

/** This member holds the leadership, and PostgreSQL accepts writes. */
function leads(snapshot: Snapshot): boolean {
  return holdsLeadership(snapshot) && takesWrites(withLastHeard(snapshot));
}

/** This member leads, its client gate is open (field D39), and it uses no outdated index. */
function isPrimary(snapshot: Snapshot): boolean {
  if (snapshot.indexHold) return false;
  return leads(snapshot) && withLastHeard(snapshot).postgres?.doorShut !== true;
}

function isStandbyLeader(snapshot: Snapshot): boolean {
  return (
    snapshot.role === 'standby_leader' &&
    holdsLeadership(snapshot) &&
    servingPostgres(snapshot) !== null
  );
}

function isLeader(snapshot: Snapshot): boolean {
  return isPrimary(snapshot) || isStandbyLeader(snapshot);
}

/** A standby leader may sort text differently than its primary in the other cluster. */
function isLeaderForReads(snapshot: Snapshot): boolean {
  return isLeader(snapshot) && (snapshot.sortOrder ?? 'same') === 'same';
}

function isReplica(snapshot: Snapshot, query: URLSearchParams): boolean {
  if (isStandbyLeader(snapshot)) return false;
  const sql = servingPostgres(snapshot);
  if (sql === null || !sql.inRecovery || isWithoutReads(snapshot)) return false;
  if (snapshot.streamObstacle === 'disk-full' || snapshot.stuck) return false;
  if (snapshot.postgres?.brokenLogins || snapshot.postgres?.doorShut) return false;
  if (sql.walReceiver?.status === AHEAD) return false;
  const wanted = query.get('replication_state') || null;
  if (wanted !== null && wanted !== replicationState(sql) && wanted !== sql.walReceiver?.status)
    return false;
  const allowed = parseBytes(query.get('lag'));
  const leader = leaderPosition(snapshot, sql);
  if (allowed === null || leader === null) return true;
  return leader <= (sql.replayLsn ?? 0) + allowed;
}

/** The checks that depend on `/sync`. Their paths must match exactly (C-3.2, step 7). */
function passesSyncCheck(snapshot: Snapshot, query: URLSearchParams, path: string): boolean {
  const view = cachedView(snapshot);
  if (view === null) return false;
  const role = syncRole(snapshot, view, snapshot.name);
  switch (path) {
    case '/sync':
    case '/synchronous':
      return role === 'sync_standby' && isReplica(snapshot, query);
    case '/quorum':
      return role === 'quorum_standby' && isReplica(snapshot, query);
    case '/async':
    case '/asynchronous':
      // A load balancer with this check was set up for an asynchronous cluster, and must keep its servers.
      return (
        (role === null || !!snapshot.settings.synchronousByDefault) && isReplica(snapshot, query)
      );
    case '/read-only-sync':
    case '/read-only-synchronous':
      return isLeaderForReads(snapshot) || (role === 'sync_standby' && isReplica(snapshot, query));
    case '/read-only-quorum':
      return (
        isLeaderForReads(snapshot) || (role === 'quorum_standby' && isReplica(snapshot, query))
      );
    default:
      return false;
  }
}

/** Every `tag_<name>=<value>` parameter must match. Booleans and numbers are compared as text. */
function hasTags(snapshot: Snapshot, query: URLSearchParams): boolean {
  const { raw } = snapshot.settings.tags;
  for (const [parameter, wanted] of query) {
    // Patroni ignores parameters with an empty value.
    if (!parameter.startsWith('tag_') || wanted === '') continue;
    const value = raw[parameter.slice('tag_'.length)];
    if (value === null || value === undefined) return false;
    if ((typeof value === 'string' ? value : textOf(value).toLowerCase()) !== wanted) return false;
  }
  return true;
}

/**
 * Fails when the next HA cycle is overdue by ttl on a running primary, or by twice ttl elsewhere, so that a supervisor
 * restarts a hung daemon (C-3.2). Always passes in a pause.
 */
export function liveness(snapshot: Snapshot): HealthStatus {
  const { settings, nextTickDue, now, paused } = snapshot;
  const grace = takesWrites(snapshot) ? settings.ttlMs : 2 * settings.ttlMs;
  return paused || nextTickDue + grace > now ? 200 : 503;
}

/**
 * 200 on the leader, and on a replica that streams and is not behind by more than `lag` (default
 * `maximum_lag_on_failover`). `mode=write` counts what was received instead of replayed (C-3.2).
 */
export function readiness(query: URLSearchParams, snapshot: Snapshot): HealthStatus {
  // Ready even with a closed client gate: the standbys that open it may be started only after this member is ready.
  if (leads(snapshot) || isStandbyLeader(snapshot)) return 200;
  const sql = servingPostgres(snapshot);
  if (sql?.walReceiver?.status !== 'streaming') return 503;
  const leader = leaderPosition(snapshot, sql);
  // If the leader's position is unknown, a standby is ready only while failsafe mode is active (C-3.2).
  const blind = cachedView(snapshot) === null && sql.walReceiver.latestEndLsn === null;
  if (leader === null || blind) return snapshot.failsafeActive ? 200 : 503;
  const allowed = parseBytes(query.get('lag')) ?? snapshot.settings.maximumLagOnFailover;
  const position = query.get('mode') === 'write' ? sql.receiveLsn : sql.replayLsn;
  return leader - (position ?? 0) <= allowed ? 200 : 503;
}
