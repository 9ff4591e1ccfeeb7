/** Names what pg_dump leaves out of a database, and what means something else in a copy. */
import type { Connection } from './connection.ts';
import type { Excluded } from './exclusions.ts';
import type { Job } from './job.ts';
import { DUMPED_RELATIONS, IMPORTED, NOT_EXCLUDED, USER_SCHEMAS } from './tables.ts';

const NOT_MEMBER = (row: string): string => `NOT EXISTS (SELECT FROM pg_depend
  WHERE (classid, objid, deptype) = (${row}.tableoid, ${row}.oid, 'e'))`;

/** `$1` holds the excluded relations. */
const OF_RELATIONS = {
  'unlogged tables and sequences are reset by a failover': `SELECT c.oid::regclass FROM ${IMPORTED}
    AND relkind IN ('r', 'S') AND relpersistence = 'u'`,
  'invalid indexes are not imported': `SELECT indexrelid::regclass FROM pg_index
    WHERE NOT indisvalid AND indrelid IN (SELECT c.oid FROM ${IMPORTED} AND relkind <> 'p')`,
  'these constraints have disabled triggers in the source, but are validated and enforced in the copy': `
    SELECT DISTINCT pg_describe_object('pg_constraint'::regclass, tgconstraint, 0) FROM pg_trigger
     WHERE tgisinternal AND tgconstraint <> 0 AND tgenabled IN ('D', 'R') AND tgrelid IN (SELECT c.oid FROM ${IMPORTED})`,
  'these constraints call functions that are not immutable, and fail the copy if they reject a row while it is loaded': `
    SELECT DISTINCT pg_describe_object(classid, objid, 0) FROM pg_constraint k
      JOIN pg_depend ON (classid, objid) = (k.tableoid, k.oid)
      JOIN pg_proc p ON (refclassid, refobjid) = (p.tableoid, p.oid)
     WHERE contype = 'c' AND convalidated AND provolatile <> 'i' AND conrelid IN (SELECT c.oid FROM ${IMPORTED})`,
  'extensions create these tables anew, without the rows that they have in the source': `
    SELECT oid::regclass FROM pg_class t WHERE relkind = 'r' AND relnamespace IN ${USER_SCHEMAS}
       AND oid NOT IN (SELECT c.oid FROM ${DUMPED_RELATIONS}) AND ${NOT_EXCLUDED('t')}
       AND pg_relation_size(oid) > 0`,
};

const OF_DATABASE = {
  'objects in these tablespaces move to the default tablespace': `SELECT spcname FROM pg_tablespace
    WHERE spcname !~ '^pg_' AND oid IN (SELECT reltablespace FROM pg_class
      UNION SELECT dattablespace FROM pg_database WHERE datname = current_database())`,
  'publications are not imported': 'SELECT pubname FROM pg_publication',
  'subscriptions are not imported':
    'SELECT subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid WHERE datname = current_database()',
  'logical replication slots are not imported, so their consumers must start again':
    'SELECT slot_name FROM pg_replication_slots WHERE database = current_database()',
  'prepared transactions are not imported':
    'SELECT gid FROM pg_prepared_xacts WHERE database = current_database()',
  'the source user may not read the options of these user mappings, so they are imported without user name and password': `
    SELECT format('%s on server %s', usename, srvname) FROM pg_user_mappings
     WHERE umoptions IS NULL AND NOT current_setting('is_superuser')::bool`,
  'security labels of roles and of the database are not imported': `
    SELECT DISTINCT pg_describe_object(classoid, objoid, 0) FROM pg_shseclabel WHERE classoid = 'pg_authid'::regclass
       OR objoid = (SELECT oid FROM pg_database WHERE datname = current_database())`,
  'objects in the system schemas are not imported': ['class rel', 'proc pro', 'type typ']
    .map((entry) => entry.split(' '))
    .map(
      ([catalog, prefix]) => `SELECT pg_describe_object(tableoid, oid, 0) FROM pg_${catalog} o
        WHERE oid >= 16384 AND ${prefix}namespace = 'pg_catalog'::regnamespace AND ${NOT_MEMBER('o')}
          AND NOT EXISTS (SELECT FROM pg_depend WHERE (classid, objid) = (o.tableoid, o.oid) AND deptype IN ('i', 'a'))`,
    )
    .join(' UNION ALL '),
};

const PARAMETER_PRIVILEGES = `SELECT format('GRANT %s ON PARAMETER %s TO %s', privilege_type, parname,
    coalesce(nullif(grantee, 0)::regrole::text, 'PUBLIC'))
  FROM pg_parameter_acl, aclexplode(paracl) WHERE grantee NOT IN (SELECT oid FROM pg_roles WHERE rolsuper)`;

export async function reportOmissions(
  job: Job,
  source: Connection,
  admin: Connection,
  excluded: Excluded,
): Promise<void> {
  job.warnOf('these depend on what you excluded, and are left out too', excluded.dependents);
  for (const [warning, sql] of Object.entries(OF_RELATIONS))
    job.warnOf(warning, await source.column(sql, [excluded.relations]));
  for (const [warning, sql] of Object.entries(OF_DATABASE))
    job.warnOf(warning, await source.column(sql));
  const [from, to] = [await source.majorVersion(), await admin.majorVersion()];
  if (from >= 15)
    job.warnOf(
      'privileges on parameters apply to the whole cluster and are not copied',
      await source.column(PARAMETER_PRIVILEGES),
    );
  if (from < 16 && to >= 16)
    job.warnOf(
      'since PostgreSQL 16, these roles with CREATEROLE manage only the roles on which they have ADMIN OPTION',
      await source.column('SELECT rolname FROM pg_roles WHERE rolcreaterole AND NOT rolsuper'),
    );
  job.warnOf(
    "these extensions are created in the leader's default version",
    await source.column(
      `SELECT format('%s %s (source: %s)', extname, value, extversion)
         FROM pg_extension JOIN json_each_text($1) ON key = extname WHERE value <> extversion AND extname <> ALL ($2)`,
      [
        await admin.value(
          'SELECT json_object_agg(name, default_version) FROM pg_available_extensions',
        ),
        excluded.extensions,
      ],
    ),
  );
}
