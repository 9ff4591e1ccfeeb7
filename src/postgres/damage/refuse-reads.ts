/** Keeps clients away from a damaged standby, including those that connect to it without a load balancer. */
import { applyTemporarySettings } from '../conf/reconfigure.ts';
import type { Parts } from '../parts.ts';
import { isClientSession } from '../sql/client-sessions.ts';
import { withOwnSession } from '../sql/local-session.ts';
import { ACTIVITY } from '../sql/lock-free-views.ts';

const QUERY_MS = 5000;
const SETTINGS = '-c search_path=pg_catalog -c standard_conforming_strings=on';

/** The server itself checks that it is a standby, because it may have been promoted as the last choice meanwhile. */
export async function endReads(parts: Parts): Promise<void> {
  await applyTemporarySettings(parts);
  await withOwnSession(parts, SETTINGS, (session) =>
    session.query(
      `SELECT pg_terminate_backend(pid) FROM ${ACTIVITY} WHERE pg_is_in_recovery()
        AND backend_type = 'client backend' AND application_name <> 'Tenure' AND ${isClientSession(parts)}`,
      QUERY_MS,
    ),
  );
}
