/**
 * Closes the source database for the cut-over, or the target for a rollback. ALLOW_CONNECTIONS binds superusers too and survives a
 * restart, whereas any session can override default_transaction_read_only.
 */
import { escapeIdentifier } from 'pg';
import type { Connection, Endpoint } from '../connection.ts';
import type { Job } from '../job.ts';

/** A database can only be closed and reopened from another one. */
export function connectBeside(job: Job, source: Endpoint): Promise<Connection> {
  return job.connect({
    ...source,
    database: source.database === 'postgres' ? 'template1' : 'postgres',
  });
}

export function allowConnections(database: string, allowed: boolean): string {
  return `ALTER DATABASE ${escapeIdentifier(database)} ALLOW_CONNECTIONS ${allowed}`;
}

export function isClosed(beside: Connection, database: string): Promise<boolean> {
  return beside.exists('SELECT FROM pg_database WHERE datname = $1 AND NOT datallowconn', [
    database,
  ]);
}

/** A login that has passed the check holds this lock until it appears in pg_stat_activity. */
const LOGINS = `SELECT FROM pg_locks JOIN pg_database d ON (classid, objid) = (d.tableoid, d.oid)
  WHERE locktype = 'object' AND mode = 'RowExclusiveLock' AND datname = current_database()`;

/** Spares autovacuum, which has no user, and the WAL senders of slots, which only read. */
const TERMINATE_CLIENTS = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE datname = current_database() AND pid <> pg_backend_pid() AND usesysid IS NOT NULL
    AND pid NOT IN (SELECT pid FROM pg_stat_replication JOIN pg_replication_slots ON active_pid = pid)`;

/** On return, `inside` is the only session that could still commit. */
export async function closeDatabase(
  job: Job,
  inside: Connection,
  beside: Connection,
): Promise<void> {
  await beside.query(allowConnections(inside.endpoint.database, false));
  await job.until(async () => {
    const loggingIn = await inside.exists(LOGINS);
    return (await inside.query(TERMINATE_CLIENTS)).length === 0 && !loggingIn;
  });
  const prepared = await inside.column(
    'SELECT gid FROM pg_prepared_xacts WHERE database = current_database()',
  );
  if (prepared.length > 0)
    throw new Error(
      `the ${inside.endpoint.side} has prepared transactions, which the cut-over would lose: ${prepared.join(', ')}`,
    );
}
