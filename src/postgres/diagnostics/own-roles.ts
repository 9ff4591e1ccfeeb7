/** How the daemon logs in to its own server, and what the catalogs say about Tenure's roles and their database. */
import { userInfo } from 'node:os';
import { escapeLiteral } from 'pg';
import { orElse } from '../../base/errors.ts';
import type { OwnLoginFacts, OwnRoles, RoleFacts } from '../../protocol/diagnostics.ts';
import type { Credentials } from '../options.ts';
import { databaseOf, type Parts, toolFor } from '../parts.ts';
import { presentTarget } from '../sql/local-session.ts';
import { sqlState } from '../sql/session.ts';
import { matchesVerifier } from '../sql/verifier.ts';
import { primaryRules } from './hba-rules.ts';
import { type Select, selectOn } from './query.ts';

export async function readOwnLogin(parts: Parts): Promise<OwnLoginFacts> {
  const { places, configuration } = parts;
  return {
    ...(await presentTarget(parts)),
    // A container may run with a uid that has no name.
    account: orElse(() => userInfo().username, `#${process.getuid?.()}`),
    dataDir: places.dataDir,
    hba: { file: configuration.hba, key: primaryRules(parts).key },
    pgCtl: await toolFor(parts, 'pg_ctl').catch(() => 'pg_ctl'),
  };
}

type Found = Omit<RoleFacts, 'hasConfiguredPassword'> & { readonly verifier: string | null };

/** @param further the poolers' users */
export async function readOwnRoles(
  parts: Parts,
  select: Select,
  further: readonly Credentials[],
): Promise<OwnRoles> {
  const { options, session } = parts;
  const users = [options.superuser, options.replication, options.rewind ?? [], further].flat();
  const sql = rolesQuery(
    databaseOf(options),
    users.map(({ username }) => username),
  );
  type Answer = Omit<OwnRoles, 'roles'> & { readonly roles: readonly Found[] };
  const { roles, ...rest } = await select<Answer>(sql).catch((error: unknown) => {
    // The session that is already open is the only one that can show why a login is refused.
    if (!session.connected || !/^(28|42501|58P01)/.test(sqlState(error) ?? '')) throw error;
    return selectOn(session)<Answer>(sql);
  });
  const compared: RoleFacts[] = [];
  for (const { verifier, ...role } of roles) {
    const password = users.find(({ username }) => username === role.name)?.password;
    const hasConfiguredPassword =
      password === undefined ? null : await matchesVerifier(role.name, password, verifier);
    compared.push({ ...role, hasConfiguredPassword });
  }
  return { ...rest, roles: compared };
}

function rolesQuery(database: string, roles: readonly string[]): string {
  return `SELECT
    (SELECT min(rolname::text) FROM pg_authid WHERE rolsuper AND rolcanlogin AND rolname <> session_user
      AND coalesce(rolvaliduntil > now(), true)) AS "otherSuperuser",
    CASE WHEN d.oid IS NOT NULL
      THEN json_build_object('allowsConnections', datallowconn) END AS database,
    ARRAY(SELECT json_build_object('name', rolname, 'canLogin', rolcanlogin, 'isSuperuser', rolsuper,
        'replicates', rolreplication OR rolsuper, 'expired', coalesce(rolvaliduntil < now(), false),
        'connectionLimit', rolconnlimit, 'verifier', rolpassword,
        'mayConnect', coalesce(has_database_privilege(r.oid, d.oid, 'CONNECT'), true),
        'settings', ARRAY(SELECT json_build_object('name', name, 'ofRole', setrole <> 0, 'inDatabase', setdatabase <> 0)
          FROM pg_db_role_setting, unnest(setconfig) setting, split_part(setting, '=', 1) name
          WHERE setrole IN (0, r.oid) AND setdatabase IN (0, d.oid)
            AND name IN ('role', 'session_preload_libraries', 'local_preload_libraries')))
      FROM pg_authid r WHERE rolname IN (${roles.map(escapeLiteral).join(', ')})) AS roles
    FROM (SELECT) one LEFT JOIN pg_database d ON datname = ${escapeLiteral(database)}`;
}
