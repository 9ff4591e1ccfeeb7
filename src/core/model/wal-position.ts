import type { SqlFacts } from './server.ts';

/** Where a running server's WAL ends: flushed on a primary, received or replayed on a standby. Null: unknown. */
export function walPosition(sql: SqlFacts): number | null {
  return sql.inRecovery ? standbyLsn(sql) || null : sql.currentLsn;
}

/** The later of the received and the replayed LSN, or 0 if PostgreSQL reports neither. */
export function standbyLsn({ receiveLsn, replayLsn }: SqlFacts): number {
  return Math.max(receiveLsn ?? 0, replayLsn ?? 0);
}
