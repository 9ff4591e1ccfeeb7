/** Keeps clients away from a damaged standby, including those that connect to it without a load balancer. */
import { applyTemporarySettings } from '../conf/reconfigure.ts';
import type { Parts } from '../parts.ts';
import { endClientSessions } from '../sql/client-sessions.ts';

/** The server itself checks that it is a standby, because it may have been promoted as the last choice meanwhile. */
export async function endReads(parts: Parts): Promise<void> {
  await applyTemporarySettings(parts);
  await endClientSessions(parts, 'pg_is_in_recovery()');
}
