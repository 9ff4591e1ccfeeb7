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

/** Whether it waits for nobody, as far as can be told: there is more here, and it will come to that by itself. */
export function hasMoreToReplay(
  replay: Replay | null,
  now: number,
  { replayPaused, receiveLsn, replayLsn, applyDelayMs = 0 }: SqlFacts,
): boolean {
  if (replayPaused) return true;
  const left = (receiveLsn ?? 0) - (replayLsn ?? 0);
  if (left >= RECORD) return true;
  // Each commit waits for its own time, and no longer than that.
  return left > 0 && replay !== null && now - replay.movedAt < applyDelayMs;
}
