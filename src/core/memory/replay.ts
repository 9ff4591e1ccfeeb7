/**
 * Tracks whether a standby still has WAL to replay. PostgreSQL connects to its upstream only after replaying all
 * available WAL, so a healthy standby can stay disconnected for hours if replay is delayed, paused, slow or fed by the
 * archive.
 */
import type { PostgresFacts, SqlFacts } from '../model/server.ts';

export interface Replay {
  /** The replay LSN. */
  readonly lsn: number;
  /** When that LSN was first seen. */
  readonly movedAt: number;
}

/** A backlog below this many bytes may be a single incomplete record. */
const INCOMPLETE_RECORD_BYTES = 256 * 1024;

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
  return left >= INCOMPLETE_RECORD_BYTES ? left : 0;
}

/** Whether the standby has local WAL left to replay, and therefore does not try to connect. */
export function hasMoreToReplay(replay: Replay | null, now: number, sql: SqlFacts): boolean {
  if (sql.replayPaused || sql.replayBlocked || replayBacklog(sql) > 0) return true;
  const { receiveLsn, replayLsn, applyDelayMs = 0 } = sql;
  // After a restart, the end of the local WAL is unknown until a walreceiver has run.
  const mayHaveMore = receiveLsn === null || receiveLsn > (replayLsn ?? 0);
  // `recovery_min_apply_delay` holds each commit back for at most that long.
  return mayHaveMore && replay !== null && now - replay.movedAt < applyDelayMs;
}
