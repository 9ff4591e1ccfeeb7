/** How near a server is to wraparound and to max_connections, and which sessions and slots are the cause. */
import { processTitle } from '../../base/proc.ts';
import { exactTime } from '../locks/waits.ts';
import type { Parts } from '../parts.ts';
import { Children } from '../process/children.ts';
import { ACTIVITY, SLOTS } from '../sql/lock-free-views.ts';
import { UNWRITABLE_SQL } from './unwritable-databases.ts';

const MOST_PIDS = 3;

/**
 * Changes when somebody alters what the costly checks read. It is made of the rows' transaction IDs, so it reveals no
 * password. Ordinary roles are left out, because some sites create and drop them all the time.
 */
const SETTINGS_STAMP = `(SELECT md5(pg_conf_load_time() || coalesce(string_agg(xid, ',' ORDER BY xid), '')) FROM (
  SELECT xmin::text AS xid FROM pg_authid WHERE rolsuper OR rolreplication
  UNION ALL SELECT xmin::text FROM pg_subscription
  UNION ALL SELECT xmin::text FROM pg_db_role_setting
    WHERE setrole = 0 OR setconfig::text ~ 'synchronous_commit|isolation') changed)`;

/** Apart from the monitoring query, because it waits for locks on pg_database. A plain VACUUM holds no horizon. */
export const LIMITS_SQL = `WITH
  activity AS MATERIALIZED (SELECT pid, datid, usesysid, application_name, backend_type, backend_xid, backend_xmin,
    xact_start, query FROM ${ACTIVITY} WHERE pid <> pg_backend_pid()),
  forced AS MATERIALIZED (SELECT current_setting('autovacuum_freeze_max_age')::int AS xid,
    current_setting('autovacuum_multixact_freeze_max_age')::int AS multixact),
  horizons (kind, name, pid, datid, age, since) AS (
    SELECT CASE backend_type WHEN 'walsender' THEN 'feedback' ELSE 'transaction' END, application_name, pid, datid,
      greatest(age(backend_xid), age(backend_xmin)), xact_start FROM activity
      WHERE backend_type NOT IN ('autovacuum worker', 'parallel worker') AND lower(left(query, 6)) <> 'vacuum'
    UNION ALL SELECT 'prepared', gid, NULL, dbid, age(transaction), prepared FROM pg_prepared_xact()
    UNION ALL SELECT 'slot', slot_name::text, active_pid, datoid, greatest(age(xmin), age(catalog_xmin)), NULL
      FROM ${SLOTS} WHERE wal_status IS DISTINCT FROM 'lost')
SELECT json_build_object(
  'superuser', session_user,
  'reservedConnections', current_setting('superuser_reserved_connections')::int
    + coalesce(current_setting('reserved_connections', true)::int, 0),
  'busiest', (SELECT json_build_object('role', pg_get_userbyid(usesysid), 'database', datname, 'sessions', count(*))
    FROM activity JOIN pg_database d ON d.oid = datid WHERE backend_type = 'client backend' AND usesysid IS NOT NULL
    GROUP BY usesysid, datname ORDER BY count(*) DESC LIMIT 1),
  'freezeAge', to_json(forced),
  'settingsStamp', ${SETTINGS_STAMP},
  'oldDatabases', (SELECT coalesce(json_agg(d), '[]') FROM (
    SELECT datname AS name, datallowconn AS "allowsConnections", age(datfrozenxid) AS xid, mxid_age(datminmxid) AS multixact
    FROM pg_database WHERE datconnlimit <> -2
      AND (age(datfrozenxid) > least(forced.xid, 1e9) OR mxid_age(datminmxid) > least(forced.multixact, 1e9))
    ORDER BY greatest(age(datfrozenxid) - forced.xid::bigint, mxid_age(datminmxid) - forced.multixact::bigint) DESC, 1
    LIMIT 10) d),
  'prepared', (SELECT coalesce(json_agg(p), '[]') FROM (
    SELECT gid AS name, datname AS database, round(extract(epoch FROM clock_timestamp() - prepared)) AS "openSeconds"
    FROM pg_prepared_xact() JOIN pg_database d ON d.oid = dbid ORDER BY prepared LIMIT 10) p),
  'unwritable', ${UNWRITABLE_SQL},
  'horizons', (SELECT coalesce(json_agg(h), '[]') FROM (
    SELECT kind, coalesce(name, '') AS name, pid, datname AS database, age,
      round(extract(epoch FROM clock_timestamp() - since)) AS "openSeconds", ${exactTime('since')} AS "transactionStart"
    FROM horizons LEFT JOIN pg_database d ON d.oid = datid WHERE age > 0 ORDER BY age DESC LIMIT 5) h)
)::text AS limits FROM forced`.replace(/\s+/g, ' ');

/** The sessions that an operator can end to get a connection. The newest are unlikely to be the daemon's own. */
export function newestSessions(parts: Parts): number[] {
  const sessions = (Children.of(parts, parts.postmaster.current())?.ofKind('backend') ?? [])
    .toSorted((a, b) => b.startTicks - a.startTicks)
    .map(({ pid }) => ({ pid, title: processTitle(pid) }))
    .filter(({ title }) => /(\(\d+\)|\[local\])(?! (startup|authentication))/.test(title));
  const idle = sessions.filter(({ title }) => title.endsWith(' idle'));
  return (idle.length > 2 * MOST_PIDS ? idle : sessions).slice(0, MOST_PIDS).map(({ pid }) => pid);
}
