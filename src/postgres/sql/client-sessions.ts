/** Tells the sessions of applications from those of Tenure and of the DBA. */
import { networkRoles } from '../conf/temporary.ts';
import type { Parts } from '../parts.ts';
import { ownSession } from './local-session.ts';
import { ACTIVITY } from './lock-free-views.ts';

const QUERY_MS = 5000;
const SETTINGS = '-c search_path=pg_catalog -c standard_conforming_strings=on';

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

/** @param condition in SQL; no session is ended unless it holds */
export async function endClientSessions(parts: Parts, condition: string): Promise<void> {
  using session = ownSession(parts, SETTINGS);
  await session.query(
    `SELECT pg_terminate_backend(pid) FROM ${ACTIVITY} WHERE ${condition}
        AND backend_type = 'client backend' AND application_name <> 'Tenure' AND ${isClientSession(parts)}`,
    QUERY_MS,
  );
}
