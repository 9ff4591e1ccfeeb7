/** Tracks when this standby last received WAL. */
import type { SqlFacts } from '../model/server.ts';

export interface Received {
  readonly lsn: number;
  /** When `lsn` was first seen, monotonic ms. */
  readonly at: number;
}

/** Undefined: the server is a primary, or has not been seen streaming since it was one. */
export function rememberReceived(
  before: Received | undefined,
  now: number,
  sql: SqlFacts | null,
): Received | undefined {
  if (sql?.inRecovery === false) return undefined;
  if (sql?.walReceiver?.status !== 'streaming' || sql.receiveLsn === null) return before;
  return before?.lsn === sql.receiveLsn ? before : { lsn: sql.receiveLsn, at: now };
}
