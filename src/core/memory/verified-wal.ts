/**
 * Tracks whether this member's WAL is known to be whole (rule S14).
 *
 * A disk can lose writes that it has confirmed, and a data directory can be replaced by an older snapshot. PostgreSQL
 * notices neither: it takes the first invalid record for the end of the WAL. So the WAL is *unverified* when the daemon
 * starts, after a crash, and whenever it ends before the position at which the daemon last saw it. It is verified again
 * once this member has caught up with a leader, or has itself been chosen to lead.
 */
import type { PeerReport } from '../model/dcs-records.ts';
import { isAhead, type Position } from '../model/history.ts';
import type { Memory, WalVerification } from '../model/memory.ts';
import type { Observation, PostgresFacts, SqlFacts } from '../model/model.ts';
import { replayObstacle } from '../model/replay-obstacle.ts';
import { walPosition } from '../model/wal-position.ts';
import type { CycleObservation } from './cycle.ts';
import { replayBacklog } from './replay.ts';

/** For how long the WAL has been unverified; undefined if it is verified. */
export function unverifiedMs({ wal }: Pick<Memory, 'wal'>, now: number): number | undefined {
  return wal?.unverifiedSince === undefined ? undefined : now - wal.unverifiedSince;
}

export function isWalUnverified({ wal }: Pick<Memory, 'wal'>): boolean {
  return wal?.unverifiedSince !== undefined;
}

/** @param stop the unplanned stop that is remembered after this cycle */
export function rememberWalVerification(
  before: Memory,
  cycle: CycleObservation,
  stop: Memory['unplannedStop'],
): WalVerification {
  const { now, postgres, job } = cycle;
  const sql = postgres.sql.known ? postgres.sql.value : null;
  const own = positionOf(postgres);
  const leads = sql?.inRecovery === false || (job?.kind === 'promote' && job.outcome === null);
  if (leads && own !== null) return { wholeAt: own };
  // The last observation does not show how much the server confirmed between then and its crash.
  const crashed = stop?.at === now && stop.kind !== 'shutdown';
  const seen = crashed ? null : (before.wal?.wholeAt ?? null);
  const wholeAt = earlier(seen, sql && leaderPosition(sql, before, cycle));
  const unverified = { wholeAt, unverifiedSince: before.wal?.unverifiedSince ?? now };
  if (wholeAt === null) return unverified;
  if (own === null) return before.wal ?? unverified;
  return isAhead(wholeAt, own) ? unverified : { wholeAt: own };
}

/** Where the WAL ends, as far as that is known without reading it. */
function positionOf({ sql, control, postmaster }: PostgresFacts): Position | null {
  if (sql.known) {
    const [timeline, lsn] = [sql.value.timeline, walPosition(sql.value)];
    return timeline === null || lsn === null ? null : { timeline, lsn };
  }
  if (postmaster.kind !== 'none' || !control.known || control.value.state !== 'shut down')
    return null;
  return { timeline: control.value.timeline, lsn: control.value.checkpointLsn };
}

/**
 * The end of the leader's WAL, which includes every acknowledged commit. Null unless this standby streams under a
 * leader: the source of a fast-forward may lack commits too.
 */
function leaderPosition(
  { walReceiver }: SqlFacts,
  { fastForward }: Memory,
  { cluster }: CycleObservation,
): Position | null {
  if (!cluster.known || cluster.value.leader === null || fastForward !== undefined) return null;
  const { leader, members } = cluster.value;
  const { role, state } = members.find(({ name }) => name === leader.name) ?? {};
  // A leader that has not been promoted may still be comparing its own WAL.
  if (state !== 'running' || (role !== 'primary' && role !== 'standby_leader')) return null;
  if (walReceiver?.status !== 'streaming') return null;
  const { timeline, latestEndLsn: lsn } = walReceiver;
  return timeline === null || lsn === null ? null : { timeline, lsn };
}

function earlier(one: Position | null, other: Position | null): Position | null {
  return one === null || (other !== null && isAhead(one, other)) ? other : one;
}

/** A recovery that has not advanced for this long waits for something that may never come. */
const STALLED_MS = 10_000;

/**
 * Why this member cannot say yet where its WAL ends; undefined if it can. `recovering`: PostgreSQL is starting or
 * replays its local WAL, and makes progress.
 */
export function walEndObstacle({
  postgres,
  job,
  memory,
  now,
}: Pick<Observation, 'postgres' | 'job' | 'memory' | 'now'>): PeerReport['walEnd'] {
  const advanced = (at: number): PeerReport['walEnd'] =>
    now - at < STALLED_MS ? 'recovering' : 'unknown';
  if (!postgres.sql.known) {
    if (job?.kind === 'start' && job.outcome?.ok !== false)
      return advanced(Math.max(job.startedAt, job.heardAt ?? 0));
    return job === null ? advanced(memory.startedAt) : 'unknown';
  }
  const sql = postgres.sql.value;
  if (!sql.inRecovery) return undefined;
  // PostgreSQL starts a walreceiver only when it has replayed all local WAL, and reports no received LSN until then.
  const isUnread = sql.follows && sql.receiveLsn === null;
  if (replayObstacle(sql) !== null) return isUnread ? 'unknown' : undefined;
  const replays = isUnread || (isWalUnverified(memory) && !sql.follows && replayBacklog(sql) > 0);
  return replays ? advanced(memory.replay?.movedAt ?? now) : undefined;
}
