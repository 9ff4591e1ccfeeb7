/** The monitoring query. It has its own session, so that it cannot hold up the HA loop's. */

import { statfs } from 'node:fs/promises';
import { attempt } from '../../base/attempt.ts';
import { within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Limits } from '../../protocol/resources.ts';
import type { Statistics, StatisticsResult } from '../../protocol/statistics.ts';
import { LockWatch, SUSPECTS_LOCK_QUEUE } from '../locks/watch.ts';
import type { Parts } from '../parts.ts';
import { LoginPending, PostgresError } from '../postgres.ts';
import { REPLAY_BLOCKED } from '../replication/conflicts.ts';
import { DiskWatch } from '../space/disk-watch.ts';
import { memberDisks } from '../space/holders.ts';
import { ownSession } from '../sql/local-session.ts';
import { ACTIVITY, SENDERS, SLOTS } from '../sql/lock-free-views.ts';
import { type Row, readiness, sqlState } from '../sql/session.ts';
import { SessionPool } from '../sql/session-pool.ts';
import { LIMITS_SQL, newestSessions } from './limits.ts';

/** The wait for the login, and again for the query. A slower login continues and serves a later read. */
const TIMEOUT_MS = 1000;
/** The server gives up first: its error tells a slow query from a frozen server. */
const SETTINGS = '-c statement_timeout=800 -c search_path=pg_catalog';
/** Longer than the usual scrape interval of Prometheus. */
const IDLE_MS = 20_000;
const DISK_MS = 200;
const LIMITS_MS = 400;
/** After a timeout, which PostgreSQL logs. */
const LIMITS_PAUSE_MS = 30_000;
const QUERY_CANCELED = '57014';
const TOO_MANY_CONNECTIONS = '53300';

const iso = (time: string): string =>
  `to_char(${time} AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`;

/**
 * pg_stat_archiver counts neither a command that hangs nor one that ends the archiver, as a signal or a status above
 * 125 does. pg_stat_activity lists the archiver from version 14 on.
 */
const ARCHIVER_STUCK = `clock_timestamp() - greatest(last_archived_time, pg_postmaster_start_time(),
    coalesce((pg_stat_file('pg_wal/archive_status/' || oldest, true)).modification, clock_timestamp()))
  > CASE WHEN current_setting('server_version_num')::int < 140000
    OR EXISTS (SELECT FROM activity WHERE backend_type = 'archiver') THEN interval '2 min' ELSE '12 s' END`;

const STATISTICS_SQL = `WITH
  activity AS MATERIALIZED (
    SELECT pid, state, backend_type, backend_start, xact_start, application_name, wait_event_type, wait_event, query_start
    FROM ${ACTIVITY}),
  clients AS (SELECT * FROM activity
    WHERE backend_type = 'client backend' AND application_name <> 'Tenure'),
  server AS MATERIALIZED (SELECT recovery,
    CASE WHEN recovery THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END AS lsn,
    CASE WHEN recovery THEN pg_last_wal_receive_lsn() END AS received,
    CASE current_setting('archive_mode') WHEN 'always' THEN true WHEN 'on' THEN NOT recovery
      ELSE false END AS archives
    FROM pg_is_in_recovery() recovery),
  backlog AS MATERIALIZED (SELECT CASE WHEN (SELECT archives FROM server) THEN count(*) END AS files,
    min(f) AS oldest FROM pg_ls_dir('pg_wal/archive_status') f
    WHERE (SELECT archives FROM server) AND f LIKE '%.ready')
SELECT json_build_object(
  'inRecovery', recovery,
  'time', ${iso('clock_timestamp()')},
  'lsn', lsn - '0/0'::pg_lsn,
  'receiveLsn', CASE WHEN received IS NOT NULL THEN greatest(received, lsn) - '0/0'::pg_lsn END,
  'replayPaused', CASE WHEN recovery THEN pg_is_wal_replay_paused() ELSE false END,
  'replayBlocked', recovery AND ${REPLAY_BLOCKED},
  'commitWaitMs', (SELECT round(1000 * extract(epoch FROM clock_timestamp() - min(query_start)))
    FROM activity WHERE wait_event = 'SyncRep'),
  'receiver', (SELECT json_build_object('host', sender_host, 'port', sender_port)
    FROM pg_stat_wal_receiver WHERE status = 'streaming'),
  'connections', (SELECT json_build_object('used', sum(n),
      'max', current_setting('max_connections')::int, 'byState', json_object_agg(state, n))
    FROM (SELECT coalesce(state, 'starting') AS state, count(*) AS n FROM activity
      WHERE backend_type = 'client backend' GROUP BY 1) states),
  'clients', json_build_object('count', (SELECT count(*) FROM clients),
    'oldest', (SELECT json_build_object('pid', pid, 'application', application_name, 'state', state,
        'startedAt', ${iso('xact_start')},
        'ageMs', round(1000 * extract(epoch FROM clock_timestamp() - xact_start)))
      FROM clients WHERE xact_start IS NOT NULL ORDER BY xact_start LIMIT 1)),
  'senders', (SELECT coalesce(json_agg(json_build_object('name', a.application_name,
      'syncState', sync_state, 'sentLsn', sent_lsn - '0/0'::pg_lsn,
      'writeLsn', write_lsn - '0/0'::pg_lsn, 'flushLsn', flush_lsn - '0/0'::pg_lsn,
      'replayLsn', replay_lsn - '0/0'::pg_lsn, 'replayLagSeconds', extract(epoch FROM replay_lag))
      ORDER BY a.backend_start DESC), '[]')
    FROM ${SENDERS} s JOIN activity a USING (pid) WHERE s.state IN ('streaming', 'catchup')),
  'replicationLimits', json_build_object('maxSenders', current_setting('max_wal_senders')::int,
    'maxSlots', current_setting('max_replication_slots')::int,
    'senders', ARRAY(SELECT application_name FROM activity
      WHERE backend_type = 'walsender' AND application_name <> 'Tenure' ORDER BY 1)),
  'slots', (SELECT coalesce(json_agg(json_build_object('name', slot_name, 'type', slot_type,
      'active', active, 'retainedBytes', greatest(lsn, received, restart_lsn) - restart_lsn,
      'lost', coalesce(wal_status = 'lost', false)) ORDER BY slot_name), '[]') FROM ${SLOTS}),
  'archive', (SELECT json_build_object('state', CASE WHEN NOT archives THEN 'off'
        WHEN files > 0 AND last_failed_time > coalesce(last_archived_time, '-infinity') THEN 'failing'
        WHEN files > 0 AND ${ARCHIVER_STUCK} THEN 'failing'
        ELSE 'ok' END,
      'pendingFiles', files, 'lastArchivedWal', last_archived_wal,
      'lastArchivedAt', ${iso('last_archived_time')}, 'lastFailedWal', last_failed_wal)
    FROM pg_stat_archiver)
)::text AS tenure_statistics, current_setting('superuser_reserved_connections') AS reserved,
  (${SUSPECTS_LOCK_QUEUE})::text AS suspects_lock_queue
FROM server, backlog`.replace(/\s+/g, ' ');

/** The failures of the shared catalogs are counted under 0. */
const CHECKSUM_FAILURE_SQL = `SELECT ${iso('max(pg_stat_get_db_checksum_last_failure(oid))')} AS at
  FROM (SELECT oid FROM pg_database UNION ALL SELECT 0) databases`;

export class StatisticsReader {
  readonly disks: DiskWatch;
  readonly #parts: Parts;
  readonly #pool: SessionPool;
  readonly #archiveProblems: () => string[];
  readonly #locks: LockWatch;
  #disk: Promise<Statistics['walDisk']> | null = null;
  #lastLimits: { readonly at: number; readonly value: Limits } | null = null;
  #limitsPausedUntil = 0;
  #closed = false;

  constructor(parts: Parts, archiveProblems: () => string[]) {
    this.#archiveProblems = archiveProblems;
    this.#parts = parts;
    this.#pool = new SessionPool(parts.clock);
    this.disks = new DiskWatch(parts.clock, memberDisks(parts));
    this.#locks = new LockWatch({
      clock: parts.clock,
      query: (sql) => this.#query(sql),
      queryIn: async (database, sql) => {
        using own = ownSession(parts, SETTINGS, database);
        // A lock on a catalog blocks the login too.
        return await own.query(sql, TIMEOUT_MS, { patienceMs: TIMEOUT_MS });
      },
    });
  }

  /** Takes about two seconds at most. Never rejects. */
  async read(): Promise<StatisticsResult> {
    if (this.#closed) return { known: false, why: 'the daemon is stopping', serving: false };
    try {
      const [[row], walDisk] = await Promise.all([this.#query(STATISTICS_SQL), this.#walDisk()]);
      const value: Statistics = {
        ...JSON.parse(row?.tenure_statistics ?? ''),
        walDisk,
        archiveProblems: this.#archiveProblems(),
      };
      const lockQueues = value.inRecovery
        ? undefined
        : await this.#locks.read(row?.suspects_lock_queue === 'true');
      const limits = await this.#limits();
      const { used, max } = value.connections;
      // A promotion, pg_rewind and the DBA need the reserved connections.
      if (used > max - Number(row?.reserved)) this.#pool.close();
      return { known: true, value, limits, lockQueues };
    } catch (error) {
      const serving = error instanceof LoginPending || readiness(error) === 'accepting';
      const noConnection =
        sqlState(error) === TOO_MANY_CONNECTIONS
          ? { pids: newestSessions(this.#parts) }
          : undefined;
      return { known: false, why: messageOf(error), serving, noConnection };
    }
  }

  /** When PostgreSQL last counted a checksum failure. Null: it has not since its statistics were reset. @throws Error */
  async lastChecksumFailure(): Promise<string | null> {
    const [row] = await this.#query(CHECKSUM_FAILURE_SQL);
    return row?.at ?? null;
  }

  close(): void {
    this.#closed = true;
    this.#pool.close();
  }

  async #query(sql: string): Promise<Row[]> {
    if (this.#closed) throw new PostgresError('the daemon is stopping');
    return await this.#pool.use(
      'statistics',
      () => ownSession(this.#parts, SETTINGS),
      TIMEOUT_MS,
      { keepMs: IDLE_MS },
      (query) => query(sql),
    );
  }

  /** Recent values stand in for a query that is slow or fails. */
  async #limits(): Promise<Limits | undefined> {
    const { clock } = this.#parts;
    if (!this.#closed && clock.now() >= this.#limitsPausedUntil)
      await attempt(clock, LIMITS_MS, 'PostgreSQL', this.#queryLimits());
    const last = this.#lastLimits;
    return last && clock.now() - last.at < 2 * LIMITS_PAUSE_MS ? last.value : undefined;
  }

  async #queryLimits(): Promise<void> {
    const { clock } = this.#parts;
    try {
      const [row] = await this.#query(LIMITS_SQL);
      this.#lastLimits = { at: clock.now(), value: JSON.parse(row?.limits ?? '') };
    } catch (error) {
      if (sqlState(error) === QUERY_CANCELED)
        this.#limitsPausedUntil = clock.now() + LIMITS_PAUSE_MS;
    }
  }

  /** One call at a time: on a hung disk, each would block another thread of libuv's pool. */
  #walDisk(): Promise<Statistics['walDisk']> {
    const { clock, places } = this.#parts;
    if (this.#disk !== null) return Promise.resolve(null);
    this.#disk = statfs(places.wal)
      .then(({ bavail, blocks, bsize }) => ({
        freeBytes: bavail * bsize,
        totalBytes: blocks * bsize,
      }))
      .finally(() => {
        this.#disk = null;
      });
    return within(clock, DISK_MS, places.wal, this.#disk).catch(() => null);
  }
}
