/** Terminates a standby's walreceiver when a reload does not (rules F5, S5). */

import { messageOf } from '../../base/errors.ts';
import { readProcess, signalProcess } from '../../base/proc.ts';
import type { Upstream } from '../../core/model/model.ts';
import type { Parts } from '../parts.ts';
import { parseConninfo } from '../sql/conninfo.ts';
import type { Row } from '../sql/session.ts';

const QUERY_MS = 2000;

const RECEIVER = `SELECT pid::text, status, conninfo, sender_host AS host, sender_port::text AS port
  FROM pg_stat_wal_receiver`;

/**
 * After primary_conninfo is cleared, the walreceiver exits only when recovery needs more WAL, which paused or
 * delayed replay does not. Best effort: the next observation shows the result.
 */
export async function terminateReceiver(
  { session, postmaster, log }: Parts,
  which: (receiver: Row) => boolean = () => true,
): Promise<void> {
  try {
    const [row] = await session.query(RECEIVER, QUERY_MS);
    const found = row?.pid && which(row) ? readProcess(Number(row.pid)) : null;
    // The walreceiver may have exited since the query, and its pid may have been reused.
    if (found !== null && found.parent === postmaster.current()?.pid)
      signalProcess(found, 'SIGTERM');
  } catch (error) {
    log('warning', `could not terminate the walreceiver: ${messageOf(error)}`);
  }
}

/** @see isStaleReceiver */
export async function terminateStaleReceiver(parts: Parts, upstream: Upstream): Promise<void> {
  await terminateReceiver(parts, (receiver) => isStaleReceiver(receiver, upstream));
}

/**
 * A walreceiver keeps its connection if the upstream changes while it waits for the old upstream's next timeline
 * (seen on real servers). It then streams from the old upstream indefinitely and cannot be a synchronous standby.
 */
export function isStaleReceiver(receiver: Row, { host, port }: Upstream): boolean {
  const conninfo = parseConninfo(receiver.conninfo ?? '');
  const isConfigured = conninfo.get('host') === host && conninfo.get('port') === String(port);
  const isConnected = receiver.host === host && receiver.port === String(port);
  return receiver.status === 'streaming' && isConfigured && !isConnected;
}
