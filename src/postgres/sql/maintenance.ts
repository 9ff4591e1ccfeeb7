/** How the daemon and `tenurectl` reach a database whose indexes they rebuild. */

export type SessionSettings = Readonly<Record<string, string>>;

/** One database of a primary. Each call needs its own connection, so that a failure does not affect the next. */
export interface Maintenance {
  /** Runs a query that returns one row, with pg_catalog as the search_path. */
  select<Row>(sql: string): Promise<Row>;
  /** Runs a statement that may take hours, by default with the same search_path. */
  run(statement: string, settings?: SessionSettings): Promise<void>;
  /** Reports a REINDEX that is about to run. */
  announce(statement: string): void;
}

/** The daemon holds this advisory lock while it rebuilds indexes, because two REINDEX CONCURRENTLY on one table deadlock. */
export const REBUILD_LOCK = { classid: 0x74656e75, objid: 1 };

/** Each setting as it follows `-c` in libpq's `options`. */
export function optionsOf(settings: SessionSettings): string[] {
  return Object.entries(settings).map((pair) => pair.join('=').replace(/[\\\s]/g, '\\$&'));
}

/**
 * An SQL expression for the search_path with which the functions of a table's index or constraint find their
 * unqualified names. It is the one that the table's owner has in this database, and then the table's own schema.
 * @param table an alias of pg_class
 */
export function searchPathOf(table: string): string {
  return `concat_ws(', ', nullif(coalesce(
    (SELECT substr(setting, length('search_path=') + 1) FROM pg_db_role_setting, unnest(setconfig) setting
      WHERE starts_with(setting, 'search_path=') AND setrole IN (0, ${table}.relowner)
        AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))
      ORDER BY setrole DESC, setdatabase DESC LIMIT 1),
    (SELECT setting FROM pg_file_settings WHERE name = 'search_path' AND applied),
    '"$user", public'), ''), ${table}.relnamespace::regnamespace::text)`;
}
