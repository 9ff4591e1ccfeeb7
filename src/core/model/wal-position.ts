import type { SqlFacts } from './server.ts';

/** Where a running server's WAL ends: flushed on a primary, received or replayed on a standby. Null: unknown. */
export function walPosition({
  inRecovery,
  currentLsn,
  receiveLsn,
  replayLsn,
}: SqlFacts): number | null {
  return inRecovery ? Math.max(receiveLsn ?? 0, replayLsn ?? 0) || null : currentLsn;
}
