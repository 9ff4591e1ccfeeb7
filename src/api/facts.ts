/**
 * The few questions that every view asks of a snapshot. Pure; nothing is cached, so that a
 * deadline that has just passed or a demotion that has just begun counts in the next answer (D7).
 */
import type { ClusterView, MemberState, SqlFacts } from '../core/model/model.ts';
import type { Snapshot } from '../status/status.ts';

/** Whoever takes a free key has done so by then; after that nobody may, and nothing is to be expected, ms. */
const VACANT_MS = 5000;

/**
 * Facts of a PostgreSQL that serves clients, else null.
 *
 * The facts are as old as the last tick, but `state` and `role` change the moment a stop begins.
 * So both must agree: whatever was last seen, a PostgreSQL that is being stopped does not serve
 * (D7). While a hand-over still checkpoints, its state is `running`, and it serves (rule F4).
 */
export function servingPostgres(snapshot: Snapshot): SqlFacts | null {
  const { postgres, state } = snapshot;
  if (state !== 'running' || postgres === null || !postgres.sql.known) return null;
  if (postgres.postmaster.kind !== 'alive' || postgres.ready === 'rejecting') return null;
  return postgres.sql.value;
}

/** True when PostgreSQL is a primary that accepts writes. Says nothing about being allowed to. */
export function takesWrites(snapshot: Snapshot): boolean {
  const sql = servingPostgres(snapshot);
  return sql !== null && !sql.inRecovery && snapshot.role !== 'demoted';
}

/**
 * For balancers, which end every session for one 503: while the lease is proven, a primary that is late with one
 * answer is what it said it was. Peers go on hearing that nothing is known (rule S4).
 */
export function withLastHeard(snapshot: Snapshot): Snapshot {
  const { lastHeard, leaderDeadline, now } = snapshot;
  if (lastHeard === null || leaderDeadline === null || now >= leaderDeadline) return snapshot;
  return { ...snapshot, postgres: lastHeard };
}

/**
 * True while this node may be the leader.
 *
 * Not in pause: only before the deadline of the last proven renewal (rule S1). `snapshot.now` is
 * the time of asking, so the answer turns without a tick. The view of the store is not asked: it
 * is older than the proof.
 *
 * In pause the deadline is not in force (rule S1). Then the holder of the leader key by name in the
 * last view leads, however old that view is: nobody else can have been elected in pause. Without
 * any view the role of PostgreSQL has to do (C-3.2 a), which the callers check in any case.
 */
export function holdsLeadership(snapshot: Snapshot): boolean {
  const { leaderDeadline, now, paused, cluster, name } = snapshot;
  if (snapshot.deposed) return false;
  if (leaderDeadline !== null && now < leaderDeadline) return true;
  if (!paused) return false;
  return cluster === null || cluster.leader?.name === name;
}

const COMING_BACK: readonly MemberState[] = ['crashed', 'starting', 'restarting'];

/** The leader's PostgreSQL has ended, and is started again in place. */
export function comesBack({ paused, leaderDeadline, now, role, state }: Snapshot): boolean {
  if (paused || leaderDeadline === null || now >= leaderDeadline) return false;
  return role === 'primary' && COMING_BACK.includes(state);
}

/**
 * PostgreSQL is a standby, and as things go a primary in a fraction of a second: the key is ours, or it is
 * being given away, to this node or to whoever is best, or it is free since a moment.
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

/** The last view of the store while it is younger than ttl: Patroni's "cached cluster" (C-2.6). */
export function cachedView(snapshot: Snapshot): ClusterView | null {
  const { cluster, clusterReadAt, now, settings } = snapshot;
  if (cluster === null || clusterReadAt === null) return null;
  return now - clusterReadAt < settings.ttlMs ? cluster : null;
}

/** Longest wait for fresh facts, ms. Peers in a race give an answer about two seconds. */
const FRESH_MS = 500;

/** An election that takes this long may be waiting for the answer of a slow server. */
const SLOW_ELECTION_MS = 5000;

/**
 * How long an answer waits for a fresh probe of PostgreSQL, ms. It must reach the caller in time even if the server is
 * unresponsive, because it also says whether this member leads.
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

/** What can be said while PostgreSQL gives no answer: nothing of what it said before (rule S4). */
export function withoutAnswers(snapshot: Snapshot): Snapshot {
  const { postgres } = snapshot;
  if (postgres === null) return snapshot;
  const sql = { known: false, why: 'no answer in time' } as const;
  return { ...snapshot, postgres: { ...postgres, ready: 'no answer', sql } };
}
