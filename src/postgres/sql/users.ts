/** Changes user names, passwords and certificates while the server runs. */

import { messageOf } from '../../base/errors.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import type { Users } from './encryption.ts';
import { type Changeable, ownSession } from './local-session.ts';
import { isLoginRejected } from './session.ts';

/**
 * The new credentials apply from the next connection on, and reach primary_conninfo when the configuration is next
 * written. Call `readUsers` first. If the running server rejects the new superuser, the old one stays in use until it
 * is rejected too.
 * @param options the object that all parts share
 * @throws PostgresError the new superuser is rejected; the other users are still changed
 */
export async function changeUsers(
  parts: Parts,
  options: Changeable,
  { superuser, replication, rewind }: Users,
): Promise<void> {
  options.replication = replication;
  if (rewind === undefined) delete options.rewind;
  else options.rewind = rewind;
  const { superuser: before } = options;
  options.superuser = superuser;
  if (!parts.session.connected) {
    options.otherSuperuser = before;
    return;
  }
  // The test login must not fall back to the old credentials.
  delete options.otherSuperuser;
  try {
    using session = ownSession(parts, '');
    await session.query('SELECT 1', 1000);
  } catch (error) {
    if (!isLoginRejected(error)) {
      options.otherSuperuser = before;
      return;
    }
    options.superuser = before;
    options.otherSuperuser = superuser;
    throw new PostgresError(messageOf(error), { cause: error });
  }
}
