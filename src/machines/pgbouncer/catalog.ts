/** What the pools need to know about the primary. */
import type { PoolerConnection } from '../../postgres/sql/pooler-connection.ts';
import { literal } from '../postgres/sql.ts';
import { PGBOUNCER_ROLE } from './config.ts';
import { QUERY_MS } from './connection.ts';
import type { ConnectionLimit } from './connection-limits.ts';

export interface Transactions {
  readonly commits: number;
  readonly rollbacks: number;
}

export interface Catalog {
  readonly maxConnections: number;
  /** The connections that PostgreSQL refuses to an ordinary role. */
  readonly reserved: number;
  readonly sessions: number;
  readonly databases: readonly string[];
  readonly absentRoles: readonly string[];
  /** Of the databases and roles that have a `CONNECTION LIMIT`. */
  readonly connectionLimits: readonly ConnectionLimit[];
  /** Identifies the server that has counted the transactions. */
  readonly started: string;
  /** By database. */
  readonly transactions: Readonly<Record<string, Transactions>>;
  /** The salt of each role's SCRAM secret, which is new whenever a password is set. */
  readonly salts: Readonly<Record<string, string>>;
}

export interface CatalogQuestion {
  /** The roles in the settings. */
  readonly chosenRoles: readonly string[];
  /** The roles and databases that have clients. */
  readonly roles: readonly string[];
  readonly databases: readonly string[];
}

const array = (names: readonly string[]): string =>
  `ARRAY[${[...new Set(names)].map(literal)}]::text[]`;

const queryFor = ({ chosenRoles, roles, databases }: CatalogQuestion): string => `WITH sessions AS (
  SELECT datid, usesysid FROM pg_stat_get_activity(NULL) WHERE datid IS NOT NULL AND usesysid IS NOT NULL)
SELECT to_json(c)::text AS json FROM (SELECT
  current_setting('max_connections')::int AS "maxConnections",
  current_setting('superuser_reserved_connections')::int + coalesce(current_setting('reserved_connections', true)::int, 0) AS reserved,
  (SELECT count(*) FROM sessions) AS sessions,
  ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate) AS databases,
  ARRAY(SELECT name FROM unnest(${array(chosenRoles)}) name WHERE to_regrole(quote_ident(name)) IS NULL) AS "absentRoles",
  ARRAY(SELECT json_build_object('database', datname, 'most', datconnlimit,
      'sessions', (SELECT count(*) FROM sessions WHERE datid = d.oid)) FROM pg_database d WHERE datconnlimit > 0
    UNION ALL SELECT json_build_object('role', rolname, 'most', rolconnlimit,
      'sessions', (SELECT count(*) FROM sessions WHERE usesysid = r.oid)) FROM pg_roles r WHERE rolconnlimit > 0 AND NOT rolsuper) AS "connectionLimits",
  pg_postmaster_start_time() AS started,
  (SELECT coalesce(json_object_agg(datname, json_build_object('commits', pg_stat_get_db_xact_commit(oid),
      'rollbacks', pg_stat_get_db_xact_rollback(oid))), '{}')
    FROM pg_database WHERE datname = ANY (${array(databases)})) AS transactions,
  (SELECT coalesce(json_object_agg(name, split_part(password, '$', 2)), '{}')
    FROM unnest(${array(roles)}) name, ${PGBOUNCER_ROLE}.credentials(name)
    WHERE password LIKE 'SCRAM-SHA-256$%') AS salts) c`;

export async function readCatalog(
  primary: PoolerConnection,
  question: CatalogQuestion,
): Promise<Catalog> {
  const [row] = await primary.query(queryFor(question), QUERY_MS);
  return JSON.parse(row?.json ?? '');
}
