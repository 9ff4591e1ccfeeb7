/** Checks of a PostgreSQL source that run before anything is changed. */
import { hostPort } from '../core/model/address.ts';
import type { Connection } from './connection.ts';
import type { Excluded } from './exclusions.ts';
import type { Job } from './job.ts';
import { IMPORTED } from './tables.ts';
import type { Target } from './target.ts';

/** Older versions print floating-point numbers differently, so their rows cannot be compared. */
const OLDEST_SOURCE = 12;

export async function checkServer(job: Job, source: Connection, target: Target): Promise<void> {
  const [from, to] = [await source.majorVersion(), await target.admin.majorVersion()];
  if (from < OLDEST_SOURCE || from > to)
    throw new Error(
      `the source runs PostgreSQL ${from}; this cluster can import from ${OLDEST_SOURCE} to ${to}`,
    );
  const { host, port, database } = source.endpoint;
  const started = 'SELECT extract(epoch FROM pg_postmaster_start_time())';
  if (
    database === target.database &&
    (await source.value(started)) === (await target.admin.value(started))
  )
    throw new Error('the source and the target are the same database');
  const size = await source.value('SELECT pg_size_pretty(pg_database_size(current_database()))');
  job.say(`Source: database "${database}" at ${hostPort(host, port)}, PostgreSQL ${from}, ${size}`);
}

export function requireNone(problems: readonly string[]): void {
  if (problems.length > 0) throw new Error(problems.join('. Also, '));
}

export async function requireReadable(source: Connection, excluded: Excluded): Promise<void> {
  const unreadable = await source.column(
    `SELECT c.oid::regclass FROM ${IMPORTED} AND relkind IN ('r', 'p', 'S')
       AND (NOT has_table_privilege(c.oid, 'SELECT') OR NOT has_schema_privilege(relnamespace, 'USAGE')
         OR relkind = 'r' AND row_security_active(c.oid))`,
    [excluded.relations],
  );
  if (unreadable.length > 0)
    throw new Error(
      `the source user may not read all rows of ${unreadable.join(', ')}; connect as a superuser, or use --exclude-table`,
    );
  const largeObjects = await source.column(
    `SELECT oid FROM pg_largeobject_metadata
      WHERE NOT current_setting('lo_compat_privileges')::bool AND NOT pg_has_role(lomowner, 'USAGE')
        AND NOT EXISTS (SELECT FROM aclexplode(lomacl) WHERE privilege_type = 'SELECT'
          AND CASE grantee WHEN 0 THEN true ELSE pg_has_role(grantee, 'USAGE') END) LIMIT 5`,
  );
  if (largeObjects.length > 0)
    throw new Error(
      `the source user may not read all large objects, such as ${largeObjects.join(', ')}; connect as a superuser`,
    );
}

export async function extensionProblems(
  source: Connection,
  { admin, database }: Target,
  excluded: Excluded,
): Promise<string[]> {
  const used = await source.column('SELECT extname FROM pg_extension WHERE extname <> ALL ($1)', [
    excluded.extensions,
  ]);
  const available = await admin.column('SELECT name FROM pg_available_extensions');
  const missing = used.filter((name) => !available.includes(name));
  if (missing.length > 0)
    return [
      `the leader lacks extensions that the source uses: ${missing.join(', ')}; install them on every member, or use --exclude-extension`,
    ];
  const cron = "SELECT FROM pg_settings WHERE name = 'cron.database_name' AND setting = $1";
  if (used.includes('pg_cron') && !(await admin.exists(cron, [database])))
    return [
      `the source uses pg_cron, so the cluster needs it in shared_preload_libraries and cron.database_name = '${database}'; set both and restart, or use --exclude-extension pg_cron`,
    ];
  return [];
}
