/** Creates the database users that the cluster needs. */

import { escapeIdentifier, escapeLiteral } from 'pg';
import { REWIND_FUNCTIONS } from '../../base/rewind-functions.ts';
import { isSamplePassword } from '../../base/secret-names.ts';
import type { Credentials } from '../options.ts';
import type { Users } from './encryption.ts';
import type { Session } from './session.ts';

/** Timeout for one statement, ms. It may hash a password with many iterations, or wait for a busy disk. */
const TIMEOUT_MS = 60_000;

/**
 * These settings keep passwords out of logs and statistics. Each is sent separately, because all statements of one
 * message are logged before the first takes effect.
 */
const NO_LOGGING = [
  'log_statement TO none',
  'log_min_duration_statement TO -1',
  'log_min_error_statement TO log',
  'pg_stat_statements.track_utility TO off',
  'pgaudit.log TO none',
] as const;

/** Creates the role, or alters it if it exists. */
async function ensureRole(session: Session, user: Credentials, attributes: string): Promise<void> {
  const role = escapeIdentifier(user.username);
  const password = user.password === undefined ? '' : ` PASSWORD ${escapeLiteral(user.password)}`;
  const found = await session.query(
    `SELECT FROM pg_roles WHERE rolname = ${escapeLiteral(user.username)}`,
    TIMEOUT_MS,
  );
  const verb = found.length > 0 ? 'ALTER' : 'CREATE';
  const statement = `${verb} ROLE ${role} WITH LOGIN ${attributes}${password}`;
  await session.query(statement, TIMEOUT_MS);
}

/** Why a new cluster must not get these passwords. Null: it may. */
export function samplePasswordRefusal({ superuser, replication, rewind }: Users): string | null {
  const keys = Object.entries({ superuser, replication, rewind })
    .filter(([, user]) => isSamplePassword(user?.password))
    .map(([role]) => `postgresql.authentication.${role}.password`);
  return keys.length === 0
    ? null
    : `the sample passwords are public; set your own in ${keys.join(', ')}`;
}

/**
 * Sets the superuser's password in a cluster that initdb did not create, which has another cluster's password.
 * @param session a dedicated session, because its settings are changed
 * @throws what pg throws
 */
export async function setSuperuser(
  session: Session,
  { superuser }: Pick<Users, 'superuser'>,
): Promise<void> {
  for (const setting of NO_LOGGING) await session.query(`SET ${setting}`, TIMEOUT_MS);
  if (superuser.password !== undefined) await ensureRole(session, superuser, 'SUPERUSER');
}

/**
 * Creates the replication and rewind users.
 * @param session a dedicated session, because its settings are changed
 * @throws what pg throws
 */
export async function createRoles(
  session: Session,
  { superuser, replication, rewind }: Users,
): Promise<void> {
  for (const setting of NO_LOGGING) await session.query(`SET ${setting}`, TIMEOUT_MS);
  if (replication.username !== superuser.username) {
    await ensureRole(session, replication, 'REPLICATION');
  }
  if (rewind === undefined || rewind.username === superuser.username) return;
  // A user that serves both purposes must keep the REPLICATION attribute.
  await ensureRole(session, rewind, rewind.username === replication.username ? 'REPLICATION' : '');
  const role = escapeIdentifier(rewind.username);
  for (const name of REWIND_FUNCTIONS) {
    await session.query(`GRANT EXECUTE ON FUNCTION pg_catalog.${name} TO ${role}`, TIMEOUT_MS);
  }
}

/**
 * Gives the roles the passwords that another server has for them.
 * @param verifiers `rolpassword` by name; a role that is missing on either side is skipped
 */
export async function setVerifiers(
  session: Session,
  verifiers: Readonly<Record<string, string | null>>,
): Promise<void> {
  for (const setting of NO_LOGGING) await session.query(`SET ${setting}`, TIMEOUT_MS);
  const wanted = new Map(Object.entries(verifiers));
  const roles = await session.query('SELECT rolname, rolpassword FROM pg_authid', TIMEOUT_MS);
  for (const { rolname, rolpassword } of roles) {
    const verifier = wanted.get(String(rolname));
    if (verifier === undefined || verifier === rolpassword) continue;
    const [role, password] = [
      escapeIdentifier(String(rolname)),
      verifier && escapeLiteral(verifier),
    ];
    await session.query(`ALTER ROLE ${role} PASSWORD ${password || 'NULL'}`, TIMEOUT_MS);
  }
}
