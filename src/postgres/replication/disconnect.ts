/** Disconnects a standby from its primary and proves that it can confirm no further commit (rule S13). */
import { readProcess, signalProcess } from '../../base/proc.ts';
import { followUpstream } from '../conf/reconfigure.ts';
import type { Parts } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { ACTIVITY } from '../sql/lock-free-views.ts';
import type { Row } from '../sql/session.ts';

const TIMEOUT_MS = 2000;
const POLL_MS = 2;

/** pg_stat_wal_receiver would hide a walreceiver that is still connecting. */
const STATE = `SELECT current_setting('primary_conninfo') = '' AS cleared,
  pg_last_wal_replay_lsn()::text AS replayed,
  min(pid) FILTER (WHERE backend_type = 'startup') AS startup,
  min(pid) FILTER (WHERE backend_type = 'walreceiver') AS receiver
  FROM ${ACTIVITY} a`;

/** @throws PostgresError, TimeoutError the standby may still be connected */
export async function disconnectStandby(parts: Parts): Promise<void> {
  const { clock, session, postmaster } = parts;
  await followUpstream(parts, null);
  const deadline = clock.now() + TIMEOUT_MS;
  const until = async (problem: string, holds: (row: Row) => boolean): Promise<void> => {
    for (;;) {
      const [row] = await session.query(STATE, TIMEOUT_MS);
      if (row !== undefined && holds(row)) return;
      if (clock.now() >= deadline)
        throw new PostgresError(`could not disconnect from the primary: ${problem}`);
      await clock.wait(POLL_MS);
    }
  };
  const signal = (pid: Row[string] | undefined, name: NodeJS.Signals): boolean => {
    const child = pid ? readProcess(Number(pid)) : null;
    return (
      child !== null && child.parent === postmaster.current()?.pid && signalProcess(child, name)
    );
  };

  // The postmaster passes a reload on to this session before the startup process.
  await until(
    'primary_conninfo is still set; is it set by ALTER SYSTEM?',
    ({ cleared, startup }) => cleared === 't' && signal(startup, 'SIGHUP'),
  );
  // The startup process may have been about to request a walreceiver with the old value. Once it
  // has slept or replayed a record since the signal, it reloads before any further request.
  let first: Row | undefined;
  await until('the startup process has not reloaded its configuration', (row) => {
    first ??= row;
    return row.replayed !== first.replayed || readProcess(Number(row.startup))?.state === 'S';
  });
  await until('the walreceiver does not exit', ({ receiver }) => {
    signal(receiver, 'SIGTERM');
    return receiver === null;
  });
}
