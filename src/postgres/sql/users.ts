/** Other passwords, certificates or names of users while the server runs. */

import { messageOf } from '../../base/errors.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import type { Users } from './encryption.ts';
import { type Changeable, withOwnSession } from './local-session.ts';
import { isTurnedAway } from './session.ts';

/**
 * From the next connection on. What a standby is told is written when its settings are next. `readUsers` comes
 * first. A superuser whom the running server turns away does not take the place of one who works, until that one
 * is turned away too.
 * @param options what every part looks at
 * @throws PostgresError it is turned away, and why; the others are changed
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
  // Who is asked for here is the new one alone.
  delete options.otherSuperuser;
  try {
    await withOwnSession(parts, '', async (session) => await session.query('SELECT 1', 1000));
  } catch (error) {
    if (!isTurnedAway(error)) {
      options.otherSuperuser = before;
      return;
    }
    options.superuser = before;
    options.otherSuperuser = superuser;
    throw new PostgresError(messageOf(error), { cause: error });
  }
}
