/** What a promotion does for the consumers of logical slots. */
import { messageOf } from '../../base/errors.ts';
import type { Parts } from '../parts.ts';
import { type Session, sqlState } from '../sql/session.ts';
import { forSlot, QUERY_MS } from './logical-queries.ts';

const OBJECT_IN_USE = '55006';
const RETRY_MS = 20;

/** Drops a slot even if it is in use. @throws as Session.query */
export async function discardSlot({ clock }: Parts, session: Session, name: string): Promise<void> {
  const deadline = clock.now() + QUERY_MS;
  for (;;) {
    try {
      await session.query(forSlot(name, 'pg_drop_replication_slot(slot_name)'), QUERY_MS);
      return;
    } catch (error) {
      if (sqlState(error) !== OBJECT_IN_USE || clock.now() >= deadline) throw error;
    }
    await session.query(forSlot(name, 'pg_terminate_backend(active_pid)'), QUERY_MS);
    await clock.wait(RETRY_MS);
  }
}

/**
 * A consumer may have received commits that never reached this server. It resumes after them, and would skip
 * new commits with lower LSNs. Starting a new WAL segment puts new commits beyond that position. Never rejects.
 */
export async function skipLostWal({ session, log }: Parts): Promise<void> {
  try {
    await session.query('SELECT pg_switch_wal()', QUERY_MS);
  } catch (error) {
    log('warning', `could not switch the WAL segment after the promotion: ${messageOf(error)}`);
  }
}
