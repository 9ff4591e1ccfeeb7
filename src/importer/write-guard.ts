/**
 * Keeps clients from changing the rows of tables that only the import may write. Neither a connection limit nor a
 * read-only default is enough: a superuser or an open session passes the first, and some drivers begin each transaction
 * with READ WRITE. The triggers do not fire for the subscription or for the import's own sessions, which have
 * session_replication_role = replica.
 */
import type { Connection } from './connection.ts';
import { IMPORTED, quotedColumn } from './tables.ts';

const REFUSALS = {
  source: `MESSAGE = format('cannot change rows of %I, because this database has moved to a cluster and only follows it', TG_TABLE_NAME),
  HINT = 'Connect to the cluster. Make only schema changes here, and run a migration tool only in the cluster.'`,
  target: `MESSAGE = format('cannot change rows of %I, because tenurectl import is filling it', TG_TABLE_NAME),
  HINT = 'Wait until the import has ended. If it was interrupted, run it with --cleanup.'`,
};

/** An extension's tables are not replicated, and some extensions refuse triggers on them. */
const TABLES = `SELECT c.oid::regclass FROM ${IMPORTED} AND config.id IS NULL`;

const endSessions = (condition: string): string =>
  `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND (${condition})`;

/** For a source that follows the cluster. @param name of the triggers, and of the schema that holds their function */
export async function guardTables(
  source: Connection,
  name: string,
  excluded: readonly string[],
): Promise<void> {
  const tables = await quotedColumn(source, `${TABLES} AND relkind IN ('r', 'p')`, [excluded]);
  await guard(source, name, tables);
}

/** For the tables that --data-only fills, and that a failure empties again. */
export async function guardFilled(
  copy: Connection,
  name: string,
  oids: readonly string[],
): Promise<void> {
  const withAncestors = `SELECT unnest($1::regclass[]) UNION
    SELECT pg_partition_ancestors(t) FROM unnest($1::regclass[]) t`;
  await guard(copy, name, await copy.column(withAncestors, [oids]));
}

/** A statement fires only the triggers of the table that it names, so `tables` must include the partitioned ones. */
async function guard(
  connection: Connection,
  name: string,
  tables: readonly string[],
): Promise<void> {
  const triggers = tables.map(
    (table) =>
      `CREATE TRIGGER ${name} BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON ${table} EXECUTE FUNCTION ${name}.refuse()`,
  );
  await connection.query(
    [
      `CREATE SCHEMA ${name}`,
      `CREATE FUNCTION ${name}.refuse() RETURNS trigger LANGUAGE plpgsql
         AS $$BEGIN RAISE read_only_sql_transaction USING ${REFUSALS[connection.endpoint.side]}; END$$`,
      // An autovacuum that prevents a wraparound would not give way to CREATE TRIGGER.
      endSessions("backend_type = 'autovacuum worker'"),
      ...triggers,
    ].join(';'),
  );
}

/**
 * Ends the sessions that would hold up DROP TRIGGER, as even a reader does, or that could write once it is gone. On a
 * source, those are all. A target can be the database of the import's and the daemon's own sessions, so a superuser's
 * session that uses no guarded table stays.
 */
export async function removeGuard(connection: Connection, name: string): Promise<void> {
  if (!(await connection.exists('SELECT FROM pg_namespace WHERE nspname = $1', [name]))) return;
  const ended = {
    source: "backend_type IN ('client backend', 'autovacuum worker')",
    target: `pid IN (SELECT pid FROM pg_locks JOIN pg_trigger ON tgrelid = relation WHERE tgname = '${name}')
      OR usesysid IN (SELECT oid FROM pg_roles WHERE NOT rolsuper)`,
  }[connection.endpoint.side];
  await connection.query(`${endSessions(ended)}; DROP SCHEMA ${name} CASCADE`);
}

/** The tables without the trigger: those created since the cut-over, or all if the cut-over installed none. */
export function unguardedTables(source: Connection, name: string): Promise<string[]> {
  return quotedColumn(
    source,
    `${TABLES} AND relkind = 'r' AND NOT EXISTS (
       SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = $2 AND tgenabled <> 'D') ORDER BY c.oid`,
    [[], name],
  );
}
