/** What a dump of one database lacks: roles, and the database's own locale, owner, privileges and settings. */
import { isDeepStrictEqual } from 'node:util';
import { escapeLiteral, escapeIdentifier as quote } from 'pg';
import type { Connection } from './connection.ts';
import type { Job } from './job.ts';
import { changeStatements } from './logical/role-changes.ts';
import { notCarried } from './logical/unreplicated.ts';
import { type RolePlan, roleStatements } from './roles.ts';
import { type SettingStatement, settingStatements } from './settings.ts';
import { MAINTENANCE_DATABASE, type Target } from './target.ts';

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

/** What the cluster has got from the source. */
export interface Globals {
  readonly roles: RolePlan;
  /** The statements for the database's owner, comment and privileges. */
  readonly database: readonly string[];
  readonly settings: readonly SettingStatement[];
}

/** Runs in the caller's transaction on `admin`, which the dry run rolls back. */
export async function copyGlobals(
  job: Job,
  source: Connection,
  admin: Connection,
  database: string,
  plan: RolePlan,
): Promise<Globals> {
  await admin.query(roleStatements(plan).join(';'));
  const own = await databaseStatements(source, database, plan);
  await admin.query(own.join(';'));
  const { statements, skipped } = await settingStatements(source, database, plan);
  job.warnOf('these settings are not copied', skipped);
  await applySettings(job, admin, statements);
  return { roles: plan, database: own, settings: statements };
}

/** Applies what has changed in the source since `before` was copied. */
export async function updateGlobals(
  job: Job,
  source: Connection,
  { admin, database }: Target,
  before: Globals,
  roles: RolePlan,
): Promise<Globals> {
  if (!isDeepStrictEqual(await databaseStatements(source, database, roles), before.database))
    throw notCarried(source, ["the database's owner, comment or privileges"]);
  const changes = changeStatements(before.roles, roles);
  const { statements: settings } = await settingStatements(source, database, roles);
  const hasOtherSettings = !isDeepStrictEqual(settings, before.settings);
  if (changes.length === 0 && !hasOtherSettings) return before;
  const removed = before.settings.filter(({ what }) => !settings.some((one) => one.what === what));
  await admin.query(['BEGIN', ...removed.map(({ reset }) => reset), ...changes].join(';'));
  if (hasOtherSettings) await applySettings(job, admin, settings);
  await admin.query('COMMIT');
  job.say('Copied the changes to the roles and settings of the source.');
  return { ...before, roles, settings };
}

async function applySettings(
  job: Job,
  admin: Connection,
  statements: readonly SettingStatement[],
): Promise<void> {
  for (const { what, sql } of statements) {
    const rejection = await admin.rejection(`SAVEPOINT setting; ${sql}; RELEASE setting`);
    if (rejection === null) continue;
    await admin.query('ROLLBACK TO setting');
    job.warn(`${what} is not copied: ${rejection}`);
  }
}

async function databaseStatements(
  source: Connection,
  database: string,
  { standIns }: RolePlan,
): Promise<string[]> {
  if (database === MAINTENANCE_DATABASE) return [];
  const role = (name: string | null | undefined): string =>
    name ? quote(standIns.get(name) ?? name) : 'PUBLIC';
  const here = 'WHERE datname = current_database()';
  const [{ owner, comment, acl } = {}] = await source.query(
    `SELECT pg_get_userbyid(datdba) AS owner, shobj_description(oid, 'pg_database') AS comment, datacl AS acl
       FROM pg_database ${here}`,
  );
  const grants = await source.query(
    `SELECT privilege_type AS privilege, pg_get_userbyid(nullif(grantee, 0)) AS grantee,
       CASE WHEN is_grantable THEN 'WITH GRANT OPTION' ELSE '' END AS option
     FROM pg_database, aclexplode(datacl) ${here}`,
  );
  const subject = `DATABASE ${quote(database)}`;
  return [
    `ALTER ${subject} OWNER TO ${role(owner)}`,
    ...(comment ? [`COMMENT ON ${subject} IS ${escapeLiteral(comment)}`] : []),
    ...(acl ? [`REVOKE ALL ON ${subject} FROM PUBLIC`] : []),
    ...grants.map(
      ({ privilege, grantee, option }) =>
        `GRANT ${privilege} ON ${subject} TO ${role(grantee)} ${option}`,
    ),
  ];
}
