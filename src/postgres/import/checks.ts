/** Checks of a PostgreSQL source that run before anything is changed. */
import type { Connection } from './connection.ts';
import { localeOptions, missingRoles } from './globals.ts';
import type { Job } from './job.ts';
import { DUMPED_RELATIONS } from './tables.ts';
import type { Target } from './target.ts';

/** Older versions print floating-point numbers differently, so their rows cannot be compared. */
const OLDEST_SOURCE = 12;

const WARNINGS = {
  'unlogged tables are empty after a failover': `SELECT c.oid::regclass FROM ${DUMPED_RELATIONS} AND relkind = 'r' AND relpersistence = 'u'`,
  'objects in these tablespaces move to the default tablespace':
    "SELECT spcname FROM pg_tablespace WHERE spcname !~ '^pg_' AND oid IN (SELECT reltablespace FROM pg_class)",
  'publications are not imported': 'SELECT pubname FROM pg_publication',
  'subscriptions are not imported':
    'SELECT subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()',
};

export async function checkSource(job: Job, source: Connection, target: Target): Promise<void> {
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
  job.say(`Source: database "${database}" at ${host}:${port}, PostgreSQL ${from}, ${size}`);

  const extensions = await source.column(
    'SELECT extname FROM pg_extension WHERE extname <> ALL ($1)',
    [await target.admin.column('SELECT name FROM pg_available_extensions')],
  );
  if (extensions.length > 0)
    throw new Error(
      `the leader lacks extensions that the source uses: ${extensions.join(', ')}; install them on every member`,
    );
  const unreadable = await source.column(
    `SELECT c.oid::regclass FROM ${DUMPED_RELATIONS} AND relkind IN ('r', 'S')
       AND (NOT has_table_privilege(c.oid, 'SELECT') OR row_security_active(c.oid))`,
  );
  if (unreadable.length > 0)
    throw new Error(
      `the source user may not read all rows of ${unreadable.join(', ')}; connect as a superuser`,
    );

  for (const [warning, sql] of Object.entries(WARNINGS)) {
    const names = await source.column(sql);
    if (names.length > 0) job.warn(`${warning}: ${names.join(', ')}`);
  }
  if (await target.exists()) {
    const wanted = await localeOptions(source, database);
    const found = await localeOptions(target.admin, target.database);
    if (found !== wanted)
      job.warn(`the target database has ${found}, but the source has ${wanted}`);
  }
  const roles = await missingRoles(source, target);
  if (roles.length > 0) job.say(`Roles to create: ${roles.join(', ')}`);
}
