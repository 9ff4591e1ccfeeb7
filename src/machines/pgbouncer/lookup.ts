/** The function with which PgBouncer looks up passwords. It has a database of its own, so that no dump contains it. */
import { LOOKUP_DATABASE } from '../../protocol/poolers.ts';
import type { Sql } from '../postgres/sql.ts';
import { PGBOUNCER_ROLE } from './config.ts';

const FUNCTION = `${PGBOUNCER_ROLE}.credentials`;

/** A database's owner chooses its default settings. */
const inTransaction = (sql: string): string =>
  `BEGIN READ WRITE; SET LOCAL search_path = pg_catalog; SET LOCAL ROLE NONE; ${sql}; COMMIT`;

const CREATE = `CREATE SCHEMA IF NOT EXISTS ${PGBOUNCER_ROLE};
CREATE OR REPLACE FUNCTION ${FUNCTION}(wanted text) RETURNS TABLE (username name, password text)
  LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
  AS 'SELECT usename, passwd FROM pg_shadow WHERE usename = wanted AND (valuntil IS NULL OR valuntil > now())';
REVOKE ALL ON FUNCTION ${FUNCTION} FROM PUBLIC;
GRANT USAGE ON SCHEMA ${PGBOUNCER_ROLE} TO ${PGBOUNCER_ROLE};
GRANT EXECUTE ON FUNCTION ${FUNCTION} TO ${PGBOUNCER_ROLE};
REVOKE ALL ON DATABASE ${LOOKUP_DATABASE} FROM PUBLIC;
GRANT CONNECT ON DATABASE ${LOOKUP_DATABASE} TO ${PGBOUNCER_ROLE};
ALTER ROLE ${PGBOUNCER_ROLE} IN DATABASE ${LOOKUP_DATABASE} SET log_statement = none`;

/** Both stay if an operator's object needs either. */
const DROP = `DO 'BEGIN
  DROP FUNCTION IF EXISTS ${FUNCTION}(text);
  DROP SCHEMA IF EXISTS ${PGBOUNCER_ROLE};
EXCEPTION WHEN dependent_objects_still_exist THEN NULL;
END'`;

export const ALL_CREDENTIALS = `SELECT c.* FROM pg_roles, ${FUNCTION}(rolname) c WHERE password IS NOT NULL`;

/** The databases in which PgBouncer's role may run a function, with template1 last. Connects to none of them. */
export async function databasesWithLookup(sql: Sql): Promise<string[]> {
  const rows =
    await sql(`SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 AND oid IN (
    SELECT dbid FROM pg_shdepend WHERE classid = 'pg_proc'::regclass AND refobjid = to_regrole('${PGBOUNCER_ROLE}'))
    ORDER BY datname = 'template1'`);
  return rows.map(([name]) => String(name));
}

/** @throws Error a user who is no superuser owns a database of that name, and could replace the function */
export async function createLookup(sql: Sql): Promise<void> {
  const [found] = await sql(
    `SELECT rolsuper FROM pg_database JOIN pg_roles r ON r.oid = datdba WHERE datname = '${LOOKUP_DATABASE}'`,
  );
  if (found === undefined) await sql(`CREATE DATABASE ${LOOKUP_DATABASE} TEMPLATE template0`);
  else if (found[0] !== true)
    throw new Error(`the database ${LOOKUP_DATABASE} is not a superuser's; rename it`);
  await sql(inTransaction(CREATE), LOOKUP_DATABASE);
}

/** For the copies of the function that restored or migrated data have in other databases. */
export async function dropLookup(sql: Sql, database: string): Promise<void> {
  await sql(inTransaction(DROP), database);
}
