/** Makes a switchover candidate replay its backlog and write its dirty buffers while the primary still serves (rule F4). */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { ProgressWatch } from '../../base/progress.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import type { Upstream } from '../../core/model/model.ts';
import { databaseOf, type Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { ANY_SESSION, clientConfig } from '../sql/connect.ts';
import { Session } from '../sql/session.ts';
import { readControlHeader } from '../wal/controlfile.ts';

const QUERY_MS = 2000;
const POLL_MS = 20;
/** Replay that stands still for this long is paused, delayed or blocked. */
const STALL_MS = 500;

/** See {@link Postgres.restartpointOn}. */
export async function restartpointOn(
  { clock, options, places, log }: Parts,
  standby: Upstream,
  limitMs: number,
): Promise<void> {
  using session = new Session({
    clock,
    loginMs: () => QUERY_MS,
    target: async () => ({
      ...clientConfig(standby, options.superuser, databaseOf(options)),
      options: `${ANY_SESSION} -c statement_timeout=${limitMs} -c search_path=pg_catalog`,
    }),
  });
  try {
    const { checkpointLsn } = await readControlHeader(places.dataDir);
    await restartpointAt(clock, session, checkpointLsn, limitMs);
  } catch (error) {
    log('info', `continuing without a restartpoint on ${standby.name}: ${messageOf(error)}`);
  }
}

/** A standby skips the restartpoint unless it has replayed a new checkpoint record. @throws PostgresError, as Session.query */
export async function restartpointAt(
  clock: Clock,
  session: Pick<Session, 'query'>,
  checkpointLsn: number,
  limitMs: number,
): Promise<void> {
  const watch = new ProgressWatch(clock, { stallMs: STALL_MS, limitMs });
  for (;;) {
    const [row] = await session.query('SELECT pg_last_wal_replay_lsn()::text AS lsn', QUERY_MS);
    const replayed = parseLsn(row?.lsn ?? '0/0');
    if (replayed > checkpointLsn) break;
    watch.note(replayed);
    const why = watch.expired();
    if (why !== null) throw new PostgresError(`WAL replay ${why}`);
    await clock.wait(POLL_MS);
  }
  await session.query('CHECKPOINT', limitMs);
}
