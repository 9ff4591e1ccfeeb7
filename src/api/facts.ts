/**
 * Facts that the views derive from a snapshot. Pure. Nothing is cached, so the next response reflects an expired
 * deadline or a demotion that has just begun (D7).
 */
import type { ClusterView, MemberState, SqlFacts } from '../core/model/model.ts';
import type { Snapshot } from '../status/status.ts';

/** If the leader key has been free for this long, no election is imminent. */
const VACANT_MS = 5000;

/**
 * Null unless PostgreSQL serves clients.
 *
 * The SQL facts are from the last observation, but `state` changes as soon as a stop begins, so both must agree (D7).
 * During the checkpoint before a switchover, the state is still `running` (rule F4).
 */
export function servingPostgres(snapshot: Snapshot): SqlFacts | null {
  const { postgres, state } = snapshot;
  if (state !== 'running' || postgres === null || !postgres.sql.known) return null;
  if (postgres.postmaster.kind !== 'alive' || postgres.ready === 'rejecting') return null;
  return postgres.sql.value;
}

/** Whether PostgreSQL is a primary that accepts writes, with or without the leader key. */
export function takesWrites(snapshot: Snapshot): boolean {
  const sql = servingPostgres(snapshot);
  return sql !== null && !sql.inRecovery && snapshot.role !== 'demoted';
}

/**
 * Load balancers may close every session after one 503. So while the lease is valid, a primary that is late with one
 * reply keeps its previous facts. Peers still get them as unknown (rule S4).
 */
export function withLastHeard(snapshot: Snapshot): Snapshot {
  const { lastHeard, leaderDeadline, now } = snapshot;
  if (lastHeard === null || leaderDeadline === null || now >= leaderDeadline) return snapshot;
  return { ...snapshot, postgres: lastHeard };
}

/**
 * Whether this member may act as the leader.
 *
 * Normally that holds until the deadline of the last proven renewal (rule S1). `snapshot.now` is the time of the
 * request, so the result changes without an HA cycle. The view of etcd may be older than the renewal, and is not used.
 *
 * In a pause there is no deadline and no automatic election, so the leader key in the last view decides, however old it
 * is. Without a view, only PostgreSQL's role counts (C-3.2 a), which the callers check.
 */
export function holdsLeadership(snapshot: Snapshot): boolean {
  const { leaderDeadline, now, paused, cluster, name } = snapshot;
  if (snapshot.deposed) return false;
  if (leaderDeadline !== null && now < leaderDeadline) return true;
  if (!paused) return false;
  return cluster === null || cluster.leader?.name === name;
}

const COMING_BACK: readonly MemberState[] = ['crashed', 'starting', 'restarting'];

/** Whether the leader's PostgreSQL is being restarted in place. */
export function comesBack({ paused, leaderDeadline, now, role, state }: Snapshot): boolean {
  if (paused || leaderDeadline === null || now >= leaderDeadline) return false;
  return role === 'primary' && COMING_BACK.includes(state);
}

/**
 * Whether this standby may be promoted at any moment: it holds the leader key, a requested switchover may choose it, or
 * the leader has just been lost.
 */
export function maySoonLead(snapshot: Snapshot): boolean {
  const { postgres, leaderDeadline, leaderlessSince, now, paused, name, settings } = snapshot;
  if (paused || postgres?.sql.known !== true || !postgres.sql.value.inRecovery) return false;
  if (settings.standbyCluster) return false;
  if (leaderDeadline !== null) return now < leaderDeadline;
  if (settings.tags.nofailover) return false;
  const vacantSince = leaderlessSince ?? snapshot.unreachableSince;
  if (vacantSince !== undefined) return now - vacantSince < VACANT_MS;
  const request = cachedView(snapshot)?.failover ?? null;
  return request?.scheduledAt === null && (request.candidate ?? name) === name;
}

/** The last view of etcd, if it is younger than ttl: Patroni's "cached cluster" (C-2.6). */
export function cachedView(snapshot: Snapshot): ClusterView | null {
  const { cluster, clusterReadAt, now, settings } = snapshot;
  if (cluster === null || clusterReadAt === null) return null;
  return now - clusterReadAt < settings.ttlMs ? cluster : null;
}

/** The usual wait for a fresh probe. In a leader race, peers wait about two seconds for the response. */
const FRESH_MS = 500;

/** An election that takes this long may be waiting for the answer of a slow server. */
const SLOW_ELECTION_MS = 5000;

/**
 * How long an answer waits for a fresh probe of PostgreSQL, ms. It must reach the caller in time even if the server is
 * unresponsive, because it also reports whether this member leads.
 * @param patienceMs the caller's timeout; NaN if it has not sent one
 */
export function lookTime(
  patienceMs: number,
  member?: Pick<Snapshot, 'now' | 'leaderlessSince'>,
): number {
  if (!(patienceMs > 0)) return FRESH_MS;
  const leaderlessMs = member ? member.now - (member.leaderlessSince ?? member.now) : 0;
  const longerMs =
    leaderlessMs < SLOW_ELECTION_MS ? 0 : Math.min(3 * FRESH_MS, patienceMs - FRESH_MS);
  return Math.max(longerMs, Math.min(FRESH_MS, patienceMs / 2));
}

/** The snapshot for an unresponsive PostgreSQL, whose earlier SQL facts become unknown (rule S4). */
export function withoutAnswers(snapshot: Snapshot): Snapshot {
  const { postgres } = snapshot;
  if (postgres === null) return snapshot;
  const sql = { known: false, why: 'no answer in time' } as const;
  return { ...snapshot, postgres: { ...postgres, ready: 'no answer', sql } };
}
