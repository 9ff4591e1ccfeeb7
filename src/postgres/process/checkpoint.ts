/** CHECKPOINT on the running server, awaited for as long as the checkpointer works (rule S11). */

import { messageOf } from '../../base/errors.ts';
import { type ProgressMark, whileProgressing } from '../../base/progress.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { ownSession } from '../sql/local-session.ts';
import { activityOf } from './activity.ts';
import { Children } from './children.ts';
import { readControlState } from './shutdown.ts';

/** The previous checkpoint, one that was running, and ours. Later ones mean that our backend hangs. */
const MOST_CHECKPOINTS = 3;
const QUERY_MS = 1000;

/** @throws PostgresError it failed, or made no progress for `stallMs` (the cause is a TimeoutError) */
export async function checkpointServer(parts: Parts, stallMs: number): Promise<void> {
  const checkpoints = new Set<number>();
  const measure = async (): Promise<ProgressMark> => {
    const control = await readControlState(parts);
    if (control !== null) checkpoints.add(control.checkpointLsn);
    if (checkpoints.size > MOST_CHECKPOINTS) return null;
    return activityOf(Children.of(parts, parts.postmaster.current())?.ofKind('checkpointer') ?? []);
  };
  try {
    // The persistent session would be blocked meanwhile, and it has a statement_timeout.
    using session = ownSession(parts, '-c statement_timeout=0');
    await session.connect();
    const done = session.query('CHECKPOINT', Number.POSITIVE_INFINITY);
    await whileProgressing(parts.clock, { what: 'the checkpointer', stallMs, measure }, done);
  } catch (error) {
    throw new PostgresError(`checkpoint: ${messageOf(error)}`, { cause: error });
  }
}

/** See {@link Postgres.walSinceCheckpoint}. */
export async function walSinceCheckpoint({ session }: Parts): Promise<number | null> {
  const sql = 'SELECT pg_current_wal_lsn() - redo_lsn AS bytes FROM pg_control_checkpoint()';
  const [row] = await session.query(sql, QUERY_MS).catch(() => []);
  return row?.bytes ? Number(row.bytes) : null;
}
