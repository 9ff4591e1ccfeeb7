/** A session for the statements that follow an upgrade, which may take hours. */
import { localSession } from '../postgres/sql/local-session.ts';
import type { Work } from './programs.ts';

/** In strict mode, commits would otherwise wait for the first clone. */
export const MAINTENANCE_SETTINGS =
  '-c synchronous_commit=local -c statement_timeout=0 -c lock_timeout=0 -c default_transaction_read_only=off';

/** The server gives no sign of progress within a large table. */
const STATEMENT_MS = 7 * 24 * 3600 * 1000;

/** Each statement has its own connection, so that a failure does not affect the next. */
export async function runMaintenance(
  { parts, signal }: Work,
  database: string,
  statement: string,
): Promise<void> {
  signal.throwIfAborted();
  const session = localSession(parts, () => undefined, MAINTENANCE_SETTINGS, database);
  const close = (): void => session.close();
  signal.addEventListener('abort', close);
  try {
    await session.query(statement, STATEMENT_MS);
  } finally {
    signal.removeEventListener('abort', close);
    close();
  }
}
