/** Terminates the queries on a standby that block WAL replay. */
import type { Parts } from '../parts.ts';
import { ACTIVITY } from '../sql/lock-free-views.ts';

const QUERY_MS = 2000;

/** An SQL condition: the startup process waits for a query. PostgreSQL 19 calls the wait for a pin BufferCleanup. */
export const REPLAY_BLOCKED = `EXISTS (SELECT FROM ${ACTIVITY} AS startup WHERE startup.backend_type = 'startup'
  AND (startup.wait_event LIKE 'RecoveryConflict%' OR startup.wait_event_type IN ('Lock', 'BufferPin')
    OR startup.wait_event = 'BufferCleanup'))`;

/**
 * max_standby_streaming_delay lets queries block replay, without a limit if it is -1. A session outside a transaction,
 * such as a pool's idle one, blocks nothing; with track_activities off its state is unknown.
 */
const END_CONFLICTS = `SELECT count(pg_terminate_backend(client.pid)) AS ended
  FROM ${ACTIVITY} AS client
  WHERE ${REPLAY_BLOCKED} AND client.backend_type = 'client backend' AND client.pid <> pg_backend_pid()
    AND (client.xact_start IS NOT NULL OR client.state = 'disabled')`;

/** @param when ends the log message, such as "during promotion" */
export async function terminateConflicts({ session, log }: Parts, when: string): Promise<void> {
  const [row] = await session.query(END_CONFLICTS, QUERY_MS);
  const ended = Number(row?.ended ?? 0);
  if (ended > 0)
    log('warning', `terminated ${ended} sessions: queries were blocking WAL replay ${when}`);
}
