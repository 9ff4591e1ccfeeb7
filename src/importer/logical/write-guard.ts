/**
 * Keeps clients from changing the rows of a source that follows the cluster. A read-only default is not enough, because
 * some drivers begin each transaction with READ WRITE. The triggers do not fire for the subscription or for the
 * import's own sessions, which have session_replication_role = replica.
 */
import type { Connection } from '../connection.ts';
import { IMPORTED, quotedColumn } from '../tables.ts';

const REFUSAL = `RAISE read_only_sql_transaction USING
  MESSAGE = format('cannot change rows of %I, because this database has moved to a cluster and only follows it', TG_TABLE_NAME),
  HINT = 'Connect to the cluster. Make only schema changes here, and run a migration tool only in the cluster.'`;

/** An extension's tables are not replicated, and some extensions refuse triggers on them. */
const TABLES = `SELECT c.oid::regclass FROM ${IMPORTED} AND config.id IS NULL`;

const endSessions = (type: 'autovacuum worker' | 'client backend'): string =>
  `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE datname = current_database() AND backend_type = '${type}' AND pid <> pg_backend_pid()`;

/** @param name of the triggers, and of the schema that holds their function */
export async function guardTables(
  source: Connection,
  name: string,
  excluded: readonly string[],
): Promise<void> {
  // A statement fires only the triggers of the table that it names, so partitioned tables need one too.
  const tables = await quotedColumn(source, `${TABLES} AND relkind IN ('r', 'p')`, [excluded]);
  const triggers = tables.map(
    (table) =>
      `CREATE TRIGGER ${name} BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON ${table} EXECUTE FUNCTION ${name}.refuse()`,
  );
  await source.query(
    [
      `CREATE SCHEMA ${name}`,
      `CREATE FUNCTION ${name}.refuse() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN ${REFUSAL}; END$$`,
      // An autovacuum that prevents a wraparound would not give way to CREATE TRIGGER.
      endSessions('autovacuum worker'),
      ...triggers,
    ].join(';'),
  );
}

/** Ends the sessions that superusers have opened, because even a reader would hold up DROP TRIGGER. */
export async function removeGuard(source: Connection, name: string): Promise<void> {
  if (await source.exists('SELECT FROM pg_namespace WHERE nspname = $1', [name]))
    await source.query(
      `${endSessions('autovacuum worker')}; ${endSessions('client backend')}; DROP SCHEMA ${name} CASCADE`,
    );
}

/** The tables without the trigger: those created since the cut-over, or all after an import by an earlier release. */
export function unguardedTables(source: Connection, name: string): Promise<string[]> {
  return quotedColumn(
    source,
    `${TABLES} AND relkind = 'r' AND NOT EXISTS (
       SELECT FROM pg_trigger WHERE tgrelid = c.oid AND tgname = $2 AND tgenabled <> 'D') ORDER BY c.oid`,
    [[], name],
  );
}
