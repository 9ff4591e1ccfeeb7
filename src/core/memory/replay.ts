/**
 * Whether a standby still has WAL to replay. PostgreSQL connects to its upstream only when it has come to the
 * end of what it has: a replay that is delayed, paused, slow, or fed by the archive does without a connection for
 * hours, and nothing is wrong with it.
 */
import type { PostgresFacts, SqlFacts } from '../model/server.ts';

export interface Replay {
  /** Replayed up to here, bytes. */
  readonly lsn: number;
  /** When it was first seen there, monotonic ms. */
  readonly movedAt: number;
}

/** Received and not replayed, bytes: less may be a record whose end never came. */
const RECORD = 256 * 1024;

export function rememberReplay(
  before: Replay | null,
  now: number,
  { postmaster, sql }: Pick<PostgresFacts, 'postmaster' | 'sql'>,
): Replay | null {
  if (postmaster.kind === 'none') return null;
  if (!sql.known) return before;
  const { inRecovery, replayLsn } = sql.value;
  if (!inRecovery || replayLsn === null) return null;
  return before?.lsn === replayLsn ? before : { lsn: replayLsn, movedAt: now };
}

/** Bytes that were received and not yet replayed; 0 if they may be no more than an incomplete record. */
export function replayBacklog({ receiveLsn, replayLsn }: SqlFacts): number {
  const left = (receiveLsn ?? 0) - (replayLsn ?? 0);
  return left >= RECORD ? left : 0;
}

/** Whether the standby has local WAL left to replay, and therefore does not try to connect. */
export function hasMoreToReplay(replay: Replay | null, now: number, sql: SqlFacts): boolean {
  if (sql.replayPaused || sql.replayBlocked || replayBacklog(sql) > 0) return true;
  const { receiveLsn, replayLsn, applyDelayMs = 0 } = sql;
  // After a restart, the end of the local WAL is unknown until a walreceiver has run.
  const mayHaveMore = receiveLsn === null || receiveLsn > (replayLsn ?? 0);
  // Each commit waits for its own time, and no longer than that.
  return mayHaveMore && replay !== null && now - replay.movedAt < applyDelayMs;
}
