/** Materialized views are computed again in the target. */
import { escapeLiteral } from 'pg';
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';
import { applicationPath } from './settings.ts';
import { IMPORTED, quotedColumn } from './tables.ts';

export interface MaterializedView {
  readonly name: string;
  /** It reads a foreign table or calls dblink, directly or through other views. */
  readonly remote: boolean;
  readonly searchPath: string;
}

/** The populated ones. Each comes after those that it reads, which have fewer dependencies than it has. */
export async function listMaterializedViews(
  connection: Connection,
  excluded: readonly string[],
): Promise<MaterializedView[]> {
  const rows = await quotedColumn(
    connection,
    `WITH RECURSIVE reads (root, class, id) AS (
       SELECT c.oid, c.tableoid, c.oid FROM ${IMPORTED} AND relkind = 'm' AND relispopulated
       UNION SELECT root, refclassid, refobjid FROM reads JOIN pg_rewrite r ON ev_class = id AND class = 'pg_class'::regclass
         JOIN pg_depend ON (classid, objid) = (r.tableoid, r.oid))
     SELECT json_build_object('name', root::regclass::text, 'remote', bool_or(
         class = 'pg_class'::regclass AND id IN (SELECT ftrelid FROM pg_foreign_table)
         OR class = 'pg_proc'::regclass AND id IN (SELECT oid FROM pg_proc WHERE proname ~ '^dblink')))
       FROM reads GROUP BY root ORDER BY count(*)`,
    [excluded],
  );
  const searchPath = await applicationPath(connection);
  return rows.map((row) => ({ ...(JSON.parse(row) as MaterializedView), searchPath }));
}

/** A remote server may be disabled, unreachable or waiting for a password, which need not stop the import. */
export async function refreshMaterializedViews(
  job: Job,
  copy: Connection,
  views: readonly MaterializedView[],
): Promise<void> {
  for (const { name, remote, searchPath } of views) {
    const rejection = await copy.rejection(
      `SELECT set_config('search_path', ${escapeLiteral(searchPath)}, true); REFRESH MATERIALIZED VIEW ${name}`,
    );
    if (rejection === null) continue;
    const failure = `materialized view ${name} could not be refreshed (${rejection})`;
    if (!remote) throw new Error(failure);
    job.warn(`${failure}; refresh it once its server can be reached`);
  }
}
