/** Reads who waits for whom. These queries use no catalog table, because its lock may be the one that everybody waits for. */
import type { LockingSession } from '../../protocol/lock-queues.ts';
import { ACTIVITY } from '../sql/lock-free-views.ts';

/** The sessions that wait for the same lock in the same mode. */
export interface WaitGroup {
  readonly locktype: string;
  readonly mode: string;
  /** The table of the lock, or of the row for which a transaction's end is awaited. */
  readonly relation: number | null;
  readonly pids: readonly number[];
  readonly blockers: readonly number[];
  /** The prepared transactions that hold this lock in any mode. */
  readonly prepared: readonly { readonly gid: string; readonly mode: string }[];
}

export interface SessionRow extends Omit<LockingSession, 'kind' | 'role'> {
  readonly roleOid: number | null;
  readonly databaseOid: number | null;
  readonly waitEvent: string | null;
}

export interface Waits {
  readonly groups: readonly WaitGroup[];
  /** The waiters and their blockers. */
  readonly sessions: readonly SessionRow[];
  readonly prepared: readonly {
    readonly gid: string;
    readonly databaseOid: number;
    readonly ageSeconds: number;
  }[];
}

/**
 * For the monitoring query, whose `activity` it reads. It is false on an idle server, and while only short transactions
 * contend for rows, so that pg_locks is not read then.
 */
export const mayHaveLockQueue = (ageMs: number): string =>
  `EXISTS (SELECT FROM activity WHERE wait_event_type = 'Lock') AND EXISTS (
    SELECT FROM (SELECT xact_start FROM activity UNION ALL SELECT prepared FROM pg_prepared_xact()) open (since)
    WHERE since < clock_timestamp() - interval '${ageMs} ms')`;

/** ISO 8601 with microseconds, so that a remedy can compare it with pg_stat_activity. */
export const exactTime = (time: string): string =>
  `to_char(${time} AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`;
const secondsSince = (time: string): string => `extract(epoch FROM clock_timestamp() - ${time})`;
const TARGET =
  'ROW(locktype, database, relation, page, tuple, virtualxid, transactionid, classid, objid, objsubid)::text';

/**
 * pg_blocking_pids briefly stops the lock manager, and also lists every waiter that is ahead in the queue. A call for each
 * of n waiters would return up to n² pids. The members of a group have the same roots, so one call for the group is enough.
 *
 * That function shows a prepared transaction as pid 0. Its locks have no pid either, and share the virtualtransaction of
 * the lock on its own xid.
 */
export const WAITS_SQL = `WITH
  locks AS MATERIALIZED (SELECT ${TARGET} AS target, locktype, relation, transactionid, virtualtransaction, pid, mode, granted
    FROM pg_lock_status() WHERE NOT granted OR pid IS NULL OR locktype = 'tuple'),
  prepared AS MATERIALIZED (SELECT gid, dbid, prepared, virtualtransaction
    FROM pg_prepared_xact() JOIN locks ON pid IS NULL AND transactionid = transaction),
  groups AS MATERIALIZED (SELECT *, pg_blocking_pids(pids[1]) AS blockers FROM (
    SELECT w.target, w.locktype, w.mode, max(coalesce(w.relation, t.relation)::bigint) AS relation, array_agg(DISTINCT w.pid) AS pids
    FROM locks w LEFT JOIN locks t ON t.pid = w.pid AND t.locktype = 'tuple' WHERE NOT w.granted
    GROUP BY 1, 2, 3) waiters)
SELECT json_build_object(
  'groups', ARRAY(SELECT json_build_object('locktype', locktype, 'mode', mode, 'relation', relation, 'pids', pids,
      'blockers', blockers, 'prepared', ARRAY(SELECT json_build_object('gid', gid, 'mode', held.mode)
        FROM locks held JOIN prepared USING (virtualtransaction)
        WHERE 0 = ANY (blockers) AND held.pid IS NULL AND held.target = groups.target)) FROM groups),
  'sessions', ARRAY(SELECT json_build_object('pid', pid, 'backendStart', ${exactTime('backend_start')},
      'transactionStart', ${exactTime('xact_start')},
      'ageSeconds', ${secondsSince('coalesce(xact_start, state_change, backend_start)')},
      'backendType', backend_type, 'state', state, 'application', application_name, 'waitEvent', wait_event,
      'roleOid', usesysid::bigint, 'databaseOid', datid::bigint)
    FROM ${ACTIVITY} WHERE pid IN (SELECT unnest(pids || blockers) FROM groups)),
  'prepared', ARRAY(SELECT json_build_object('gid', gid, 'databaseOid', dbid::bigint,
      'ageSeconds', ${secondsSince('prepared')}) FROM prepared)
)::text AS waits`.replace(/\s+/g, ' ');
