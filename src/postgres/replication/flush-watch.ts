/**
 * Lets the primary itself watch whether the standbys keep up with its WAL.
 *
 * A query every 30 ms would cost the daemon and the server about a tenth of a processor, which pgbench notices. A loop
 * inside one backend costs a small part of that, and the daemon sleeps until the loop ends. The loop needs a session of
 * its own, because the HA loop must never wait for it.
 */
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import { type LocalSessionParts, ownSession } from '../sql/local-session.ts';
import { SENDERS } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';

/** WAL is overdue when the standbys lack it for one interval, so the first commit is stopped after one or two. */
export const TICK_MS = 30;
/** A backend reads a reloaded configuration only between statements, and an orphaned one must end by itself. */
const LOOP_MS = 2000;
const QUERY_MS = 5000;
/** After a failed login or loop. */
const RETRY_MS = 5000;
const SETTINGS =
  '-c search_path=pg_catalog -c statement_timeout=0 -c log_statement=none -c log_min_duration_statement=-1 -c log_min_error_statement=panic';

/**
 * It is the standby's write that counts, and not its flush, because a commit with `remote_write` waits for no more. The
 * daemon would otherwise delay such commits.
 */
export const SYNCHRONOUS_SENDERS = `${SENDERS} WHERE sync_state IN ('sync', 'quorum') AND write_lsn IS NOT NULL`;

/** The COMMIT releases the loop's snapshot, which would keep dead rows from being pruned. */
const loopSql = (flushedLsn: number, standbys: number): string => `DO $$
-- Tenure watches whether the synchronous standbys receive the WAL.
DECLARE awaited pg_lsn := '${formatLsn(flushedLsn)}'; received pg_lsn := '0/0';
BEGIN
  FOR ticks_left IN REVERSE ${Math.floor(LOOP_MS / TICK_MS)}..0 LOOP
    PERFORM pg_sleep(${TICK_MS / 1000});
    EXIT WHEN ticks_left = 0;
    IF received < awaited THEN
      EXIT WHEN (SELECT count(*) FROM ${SYNCHRONOUS_SENDERS} AND write_lsn >= awaited) < ${standbys};
      received := awaited;
      COMMIT;
    END IF;
    awaited := pg_current_wal_flush_lsn();
  END LOOP;
  PERFORM set_config('tenure.awaited_lsn', awaited::text, false);
END $$`;

export class FlushWatch {
  readonly #parts: LocalSessionParts;
  #session: Session | null = null;
  #retryAt = Number.NEGATIVE_INFINITY;

  constructor(parts: LocalSessionParts) {
    this.#parts = parts;
  }

  /**
   * Waits at least one interval, and then until WAL is overdue, or for two seconds. Without its session, as on a server
   * that has no free connection, it waits one interval. Never rejects.
   * @param flushedLsn what the primary has flushed now
   * @param standbys how many must receive a commit
   * @returns an LSN that the primary had flushed at least one interval ago
   */
  async wait(flushedLsn: number, standbys: number, signal: AbortSignal): Promise<number> {
    const { clock } = this.#parts;
    const startedAt = clock.now();
    const session = this.#ready();
    try {
      await session?.query(loopSql(flushedLsn, standbys), QUERY_MS);
      const [row] = (await session?.query('SHOW tenure.awaited_lsn', QUERY_MS)) ?? [];
      if (row !== undefined) return parseLsn(row['tenure.awaited_lsn'] ?? '');
    } catch {
      this.#retryAt = clock.now() + RETRY_MS;
    }
    await clock.wait(startedAt + TICK_MS - clock.now(), signal);
    return flushedLsn;
  }

  /** Frees the connection. The next wait opens another. */
  end(): void {
    this.#session?.close();
    this.#session = null;
    this.#retryAt = Number.NEGATIVE_INFINITY;
  }

  /** Returns the session if it is open. A login can be slow, and so runs in the background. */
  #ready(): Session | null {
    const now = this.#parts.clock.now();
    if (now < this.#retryAt) return null;
    if (this.#session?.connected) return this.#session;
    this.#session ??= ownSession(this.#parts, SETTINGS);
    this.#retryAt = now + RETRY_MS;
    this.#session.connect().then(
      () => {
        this.#retryAt = Number.NEGATIVE_INFINITY;
      },
      // A server that refuses logins is the HA loop's to report.
      () => undefined,
    );
    return null;
  }
}
