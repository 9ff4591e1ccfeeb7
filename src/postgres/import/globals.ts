/** What a dump of one database lacks: roles, and the database's own locale, owner, privileges and settings. */
import { escapeIdentifier, escapeLiteral } from 'pg';
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';
import { quotedColumn } from './tables.ts';
import { MAINTENANCE_DATABASE, type Target } from './target.ts';

const ATTRIBUTES = [
  'superuser',
  'inherit',
  'createrole',
  'createdb',
  'login',
  'replication',
  'bypassrls',
];
const ATTRIBUTE_COLUMNS: Readonly<Record<string, string>> = {
  superuser: 'super',
  login: 'canlogin',
};

/** Each element of these lists is quoted separately. */
const LIST_SETTING = /^(search_path|(local|session)_preload_libraries)$/;

/** Options for CREATE DATABASE. Columns that only some versions have are read through JSON. */
export function localeOptions(connection: Connection, database: string): Promise<string> {
  return connection.value(
    `SELECT concat_ws(' ',
       format('ENCODING %L LC_COLLATE %L LC_CTYPE %L', pg_encoding_to_char(encoding), datcollate, datctype),
       CASE j->>'datlocprovider'
         WHEN 'i' THEN 'LOCALE_PROVIDER icu ICU_LOCALE '
         WHEN 'b' THEN 'LOCALE_PROVIDER builtin BUILTIN_LOCALE '
       END || quote_literal(coalesce(j->>'datlocale', j->>'daticulocale')),
       'ICU_RULES ' || quote_literal(j->>'daticurules'))
     FROM pg_database d, to_jsonb(d) j WHERE datname = $1`,
    [database],
  );
}

export async function missingRoles(source: Connection, target: Target): Promise<string[]> {
  return await source.column(
    "SELECT rolname FROM pg_roles WHERE rolname !~ '^pg_' AND rolname <> ALL ($1) ORDER BY 1",
    [await target.admin.column('SELECT rolname FROM pg_roles')],
  );
}

/** Roles that the cluster already has keep their attributes and passwords. */
export async function copyGlobals(job: Job, source: Connection, target: Target): Promise<void> {
  const roles = await missingRoles(source, target);
  if (roles.length > 0)
    await target.admin.query((await roleStatements(job, source, roles)).join(';'));
  if (target.database === MAINTENANCE_DATABASE)
    job.warn(
      'database "postgres" keeps its owner and privileges, because the daemon connects to it',
    );
  else await target.admin.query((await databaseStatements(source, target.database)).join(';'));
  await copySettings(job, source, target, roles);
}

async function roleStatements(
  job: Job,
  source: Connection,
  roles: readonly string[],
): Promise<string[]> {
  const passwords = await source.exists("SELECT WHERE has_table_privilege('pg_authid', 'SELECT')");
  if (!passwords)
    job.warn('the source user may not read passwords; set those of the new roles with ALTER ROLE');
  const attributes = ATTRIBUTES.map(
    (word) => `CASE WHEN rol${ATTRIBUTE_COLUMNS[word] ?? word} THEN '${word}' ELSE 'no${word}' END`,
  );
  const created = await quotedColumn(
    source,
    `SELECT format('CREATE ROLE %I %s; COMMENT ON ROLE %1$I IS %3$L', rolname,
       concat_ws(' ', ${attributes.join()}, 'CONNECTION LIMIT', rolconnlimit,
         'VALID UNTIL ' || quote_literal(to_json(rolvaliduntil) #>> '{}'),
         'PASSWORD ' || quote_literal(nullif(rolpassword, '********'))),
       shobj_description(oid, 'pg_authid'))
     FROM ${passwords ? 'pg_authid' : 'pg_roles'} WHERE rolname = ANY ($1)`,
    [roles],
  );
  const granted = await quotedColumn(
    source,
    `SELECT format('GRANT %s TO %s %s', roleid::regrole, member::regrole, 'WITH ' || nullif(concat_ws(', ',
       CASE WHEN bool_or(admin_option) THEN 'ADMIN OPTION' END,
       'INHERIT ' || bool_or((j->>'inherit_option')::bool), 'SET ' || bool_or((j->>'set_option')::bool)), ''))
     FROM pg_auth_members m, to_jsonb(m) j
     WHERE pg_get_userbyid(member) = ANY ($1) OR pg_get_userbyid(roleid) = ANY ($1)
     GROUP BY roleid, member`,
    [roles],
  );
  return [...created, ...granted];
}

function databaseStatements(source: Connection, database: string): Promise<string[]> {
  return quotedColumn(
    source,
    `SELECT unnest(ARRAY[
       format('ALTER DATABASE %I OWNER TO %s', $1::text, datdba::regrole),
       format('COMMENT ON DATABASE %I IS ', $1) || quote_literal(shobj_description(oid, 'pg_database')),
       CASE WHEN datacl IS NOT NULL THEN format('REVOKE ALL ON DATABASE %I FROM PUBLIC', $1) END
     ] || ARRAY(
       SELECT format('GRANT %s ON DATABASE %I TO %s %s', privilege_type, $1,
         CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END,
         CASE WHEN is_grantable THEN 'WITH GRANT OPTION' END)
       FROM aclexplode(datacl)))
     FROM pg_database WHERE datname = current_database()`,
    [database],
  );
}

async function copySettings(
  job: Job,
  source: Connection,
  target: Target,
  newRoles: readonly string[],
): Promise<void> {
  // Operators make a database read-only in order to move it. Tablespaces are not imported.
  const settings = await source.query<{
    role: string | null;
    local: string;
    name: string;
    value: string;
  }>(
    `SELECT rolname AS role, setdatabase <> 0 AS local, option_name AS name, option_value AS value
       FROM pg_db_role_setting LEFT JOIN pg_roles r ON r.oid = setrole
       LEFT JOIN pg_database d ON d.oid = setdatabase, pg_options_to_table(setconfig)
      WHERE (datname = current_database() OR setdatabase = 0 AND rolname = ANY ($1))
        AND (setrole, option_name) <> (0, 'default_transaction_read_only')
        AND option_name !~ '^(default_tablespace$|temp_tablespaces$|tenure[.])'`,
    [newRoles],
  );
  const database = `DATABASE ${escapeIdentifier(target.database)}`;
  for (const { role, local, name, value } of settings) {
    const scope = local === 't' ? ` IN ${database}` : '';
    const subject = role === null ? database : `ROLE ${escapeIdentifier(role)}${scope}`;
    const values = LIST_SETTING.test(name) ? listElements(value) : [value];
    const rejection = await target.admin.rejection(
      `ALTER ${subject} SET ${escapeIdentifier(name)} = ${values.map(escapeLiteral).join()}`,
    );
    if (rejection !== null) job.warn(`setting ${name} of ${subject} was not copied: ${rejection}`);
  }
}

function listElements(list: string): string[] {
  return (list.match(/"(?:[^"]|"")*"|[^\s,]+/g) ?? ['']).map((element) =>
    element.startsWith('"') ? element.slice(1, -1).replaceAll('""', '"') : element,
  );
}
