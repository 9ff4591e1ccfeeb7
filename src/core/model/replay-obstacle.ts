/** What keeps a standby from replaying the WAL that it has received. */
import type { SqlFacts } from './server.ts';

/** `delayed`: recovery_min_apply_delay is set. `blocked`: replay waits for a conflicting query. */
export const REPLAY_OBSTACLES = ['paused', 'delayed', 'blocked'] as const;
export type ReplayObstacle = (typeof REPLAY_OBSTACLES)[number];

/** Null: replay runs freely, or the server is a primary. */
export function replayObstacle(sql: SqlFacts): ReplayObstacle | null {
  if (!sql.inRecovery) return null;
  if (sql.replayPaused) return 'paused';
  if (sql.applyDelayMs) return 'delayed';
  return sql.replayBlocked ? 'blocked' : null;
}

/** An operator holds replay back on purpose, so the daemon leaves it alone while another member can serve. */
export function isHeldBack(obstacle: ReplayObstacle | null | undefined): boolean {
  return obstacle === 'paused' || obstacle === 'delayed';
}

/** How far a standby is from accepting writes. */
export interface ReplayLag {
  /** Received and not replayed yet. */
  readonly bytes: number;
  readonly obstacle: ReplayObstacle | null;
}

/** Undefined: everything is replayed, and nothing holds replay back. */
export function lagOf(bytes: number, obstacle: ReplayObstacle | null): ReplayLag | undefined {
  return bytes > 0 || obstacle !== null ? { bytes: Math.max(0, bytes), obstacle } : undefined;
}

export function replayLag(sql: SqlFacts): ReplayLag | undefined {
  const { receiveLsn, replayLsn } = sql;
  return lagOf(receiveLsn && replayLsn ? receiveLsn - replayLsn : 0, replayObstacle(sql));
}
