/** Ending the walreceiver of a standby, where a reload does not (rules F5, S5). */

import { messageOf } from '../../base/errors.ts';
import { readProcess, signalProcess } from '../../base/proc.ts';
import type { Upstream } from '../../core/model/model.ts';
import type { Parts } from '../parts.ts';
import { parseConninfo } from '../sql/conninfo.ts';

/** For one question, ms. */
const ASK_MS = 2000;

const RECEIVER = `SELECT pid::text, status, conninfo, sender_host AS host, sender_port::text AS port
  FROM pg_stat_wal_receiver`;

type Row = Readonly<Record<string, string | null>>;

/**
 * After a reload to no upstream it ends only when recovery needs more WAL, which paused or delayed replay does not
 * (protocol 2.1). Best effort; the next look tells.
 */
export async function endReceiver(
  { session, postmaster, log }: Parts,
  which: (receiver: Row) => boolean = () => true,
): Promise<void> {
  try {
    const [row] = await session.query(RECEIVER, ASK_MS);
    const found = row?.pid && which(row) ? readProcess(Number(row.pid)) : null;
    // The walreceiver may have exited since the query, and its pid may have been reused.
    if (found !== null && found.parent === postmaster.current()?.pid)
      signalProcess(found, 'SIGTERM');
  } catch (error) {
    log('warning', `could not terminate the walreceiver: ${messageOf(error)}`);
  }
}

/** @see staysBehind */
export async function endFormerReceiver(parts: Parts, upstream: Upstream): Promise<void> {
  await endReceiver(parts, (receiver) => staysBehind(receiver, upstream));
}

/**
 * PostgreSQL leaves a walreceiver its connection when it hears of another upstream while it waits for the next timeline
 * of the former one (seen on real servers): it streams from there for good, and cannot be a synchronous standby.
 */
export function staysBehind(receiver: Row, { host, port }: Upstream): boolean {
  const told = parseConninfo(receiver.conninfo ?? '');
  const isTold = told.get('host') === host && told.get('port') === String(port);
  const isThere = receiver.host === host && receiver.port === String(port);
  return receiver.status === 'streaming' && isTold && !isThere;
}
