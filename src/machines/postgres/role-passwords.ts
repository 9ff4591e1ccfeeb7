/** Gives Tenure's own roles their passwords. */

import { REWIND_FUNCTIONS } from '../../base/rewind-functions.ts';
import type { PasswordFacts } from '../../health/facts.ts';
import { PGBOUNCER_ROLE } from '../pgbouncer/config.ts';
import { type Machine, type Passwords, readDocument, readPasswords } from '../settings.ts';
import { ensureRole, identifier, literal, type Sql } from './sql.ts';

/** A setting of the rewind role. It is part of the data, so it goes back with the passwords in a restore or rollback. */
const ROTATION = 'tenure.rotation';

/** The password of each role. An adopted server's superuser is left out, unless Tenure made its password. */
export async function rolePasswords(machine: Machine): Promise<Map<string, string>> {
  return passwordsByRole(machine, await readPasswords(machine.layout));
}

/** For the health checks. Undefined: this machine has no passwords, or they cannot be read. */
export async function inspectPasswords(machine: Machine): Promise<PasswordFacts | undefined> {
  if (machine.witness) return undefined;
  try {
    const passwords = await readPasswords(machine.layout);
    const inFile = (await readDocument(machine.layout.passwords))?.get('superuser');
    return {
      roles: [...passwordsByRole(machine, passwords).keys()],
      superuserInFile: inFile !== undefined && inFile === passwords.superuser,
    };
  } catch {
    return undefined;
  }
}

export function passwordsByRole(
  { cluster }: Machine,
  { superuser, replication, rewind, pgbouncer }: Passwords,
): Map<string, string> {
  return new Map([
    ...(superuser === undefined ? [] : [[cluster.roles.superuser, superuser] as const]),
    [cluster.roles.replication, replication],
    [cluster.roles.rewind, rewind],
    [PGBOUNCER_ROLE, pgbouncer],
  ]);
}

/**
 * Sets those of the roles that exist to this machine's passwords, in one transaction. It waits for no standby, because
 * the standbys may need these passwords to connect.
 * @param sql a superuser's session on a primary, from `socketSql` or `localSql`, which keep passwords out of the log
 * @param rotation the rotation that made the passwords
 */
export async function setRolePasswords(
  machine: Machine,
  sql: Sql,
  rotation?: number,
): Promise<void> {
  const existing = (await sql('SELECT rolname FROM pg_roles')).flat();
  const changes = [...(await rolePasswords(machine))]
    .filter(([role]) => existing.includes(role))
    .map(([role, password]) => `ALTER ROLE ${identifier(role)} PASSWORD ${literal(password)}`);
  if (rotation !== undefined)
    changes.push(
      `ALTER ROLE ${identifier(machine.cluster.roles.rewind)} SET ${ROTATION} = '${rotation}'`,
    );
  await sql(
    ['BEGIN READ WRITE', 'SET LOCAL synchronous_commit = local', ...changes, 'COMMIT'].join('; '),
  );
}

/** The rotation whose passwords the roles have on this server. 0: none. */
export async function rotationOfRoles({ cluster }: Machine, sql: Sql): Promise<number> {
  const [row] =
    await sql(`SELECT split_part(setting, '=', 2) FROM pg_roles, unnest(rolconfig) setting
    WHERE rolname = ${literal(cluster.roles.rewind)} AND setting LIKE '${ROTATION}=%'`);
  return Number(row?.[0]) || 0;
}

export async function createRoles(machine: Machine, sql: Sql): Promise<void> {
  const { roles } = machine.cluster;
  const { superuser, replication, rewind } = await readPasswords(machine.layout);
  if (superuser !== undefined) await ensureRole(sql, roles.superuser, superuser);
  await ensureRole(sql, roles.replication, replication, 'REPLICATION');
  await ensureRole(sql, roles.rewind, rewind);
  await sql(
    `GRANT EXECUTE ON FUNCTION ${REWIND_FUNCTIONS.join(', ')} TO ${identifier(roles.rewind)}`,
  );
}
