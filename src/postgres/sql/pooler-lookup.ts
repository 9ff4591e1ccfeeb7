/** How the PgBouncer of `init` and of the Helm chart finds its clients' passwords. */

/** The `auth_query` of a PgBouncer to whose `auth_file` tenure-machine copies the roles. It finds nothing. */
export const COPIED_ROLES_QUERY = 'SELECT $1::name, NULL::text WHERE false';

/** The OIDs of the schemas that hold only the lookup function. They belong to the cluster, not to a user's data. */
export const LOOKUP_SCHEMAS = `(SELECT n.oid FROM pg_namespace n
  JOIN pg_proc p ON pronamespace = n.oid AND proname = 'credentials'
  WHERE (nspname = 'tenure_pgbouncer'
      OR nspname = 'pgbouncer' AND current_database() = 'postgres' AND to_regrole('pgbouncer_admin') IS NOT NULL)
    AND NOT EXISTS (SELECT FROM pg_depend
      WHERE (refclassid, refobjid) = (n.tableoid, n.oid) AND (classid, objid) <> (p.tableoid, p.oid)))`;
