/** Tells the sessions of applications from those of Tenure and of the DBA. */
import { networkRoles } from '../conf/temporary.ts';
import type { Parts } from '../parts.ts';

const hex = (text: string): string => `'\\x${Buffer.from(text).toString('hex')}'`;

/**
 * A condition on a row of pg_stat_activity: the session is one that a server which refuses clients would not admit. It
 * needs `standard_conforming_strings`.
 */
export function isClientSession({ options, configuration }: Parts): string {
  const roles = networkRoles(options, configuration.settings).map(hex);
  return `convert_to(pg_get_userbyid(usesysid), 'UTF8') NOT IN (${roles})
    AND NOT (client_port = -1 AND pg_get_userbyid(usesysid) = session_user)`;
}
