/** Resumes paused WAL replay on the candidate of a failover. */
import type { Parts } from '../parts.ts';

const QUERY_MS = 2000;

export async function resumeReplay({ session, log }: Parts): Promise<void> {
  const resumed = await session.query(
    'SELECT pg_wal_replay_resume()::text WHERE pg_is_wal_replay_paused()',
    QUERY_MS,
  );
  if (resumed.length > 0)
    log('warning', 'resumed WAL replay: no other member can become the primary');
}
