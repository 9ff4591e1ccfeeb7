/** The part of the query for a server's limits that finds databases in which applications cannot write. */

const PARAMETER = `'default_transaction_read_only'`;

/**
 * The session's own value may come from its role or database, and the server's value is then invisible. pg_settings is
 * slow to read, so the cheap test comes first. A drill is read-only on purpose.
 */
const SERVER_SOURCE = `SELECT CASE WHEN current_setting(${PARAMETER})::boolean THEN (
    SELECT CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'alter-system' ELSE 'configuration' END
    FROM pg_settings WHERE name = ${PARAMETER} AND source = 'configuration file') END AS source`;

/**
 * The setting that a session of the database's owner gets, in PostgreSQL's order of precedence. Other roles are often
 * read-only on purpose, and so is a superuser.
 */
const OWNERS_SETTING = `SELECT setrole, setdatabase, value::boolean AS is_on FROM settings
  WHERE setdatabase IN (0, d.oid) AND (setrole = 0 OR setrole = d.datdba AND NOT owner.rolsuper)
  ORDER BY setrole DESC, setdatabase DESC LIMIT 1`;

/**
 * Yields the field `unwritable`. A limit of -2 marks a database whose DROP was interrupted. If the database `postgres`
 * is closed, the check of the daemon's login reports that. The dry run of an import closes its temporary database.
 */
export const UNWRITABLE_SQL = `(WITH
  server AS MATERIALIZED (${SERVER_SOURCE}),
  settings AS MATERIALIZED (SELECT setrole, setdatabase, option_value AS value
    FROM pg_db_role_setting, pg_options_to_table(setconfig) WHERE option_name = ${PARAMETER}),
  databases AS MATERIALIZED (SELECT datname AS name,
      CASE WHEN NOT datallowconn AND datname <> 'postgres' THEN 'no-connections'
        WHEN datconnlimit = 0 AND datname <> 'postgres' THEN 'connection-limit'
        WHEN s.is_on THEN 'default' WHEN s.is_on IS NULL THEN server.source END AS cause,
      CASE WHEN s.setrole <> 0 THEN owner.rolname END AS role, coalesce(s.setdatabase <> 0, false) AS "forDatabase"
    FROM server, pg_database d JOIN pg_roles owner ON owner.oid = datdba LEFT JOIN LATERAL (${OWNERS_SETTING}) s ON true
    WHERE NOT datistemplate AND datconnlimit <> -2 AND datname !~ '^tenure_import_.*_dry_run$')
  SELECT json_build_object('count', count(cause), 'others', count(*) FILTER (WHERE cause IS NULL AND name <> 'postgres'),
    'databases', ARRAY(SELECT to_json(d) FROM databases d WHERE cause IS NOT NULL ORDER BY name = 'postgres', name LIMIT 10))
  FROM databases WHERE current_setting('tenure.drill', true) IS DISTINCT FROM 'open' HAVING count(cause) > 0)`;
