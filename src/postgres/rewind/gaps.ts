/** Data of a standby that pg_rewind takes for whole, and makes a standby of that streams with other rows than its leader. */
import { formatLsn } from '../../core/model/lsn.ts';
import type { Source } from '../exec/tool-progress.ts';
import { type Parts, timeoutsOf, toolFor } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import type { ControlData } from '../wal/controlfile.ts';
import { findHeldEnd, isNewCopy } from '../wal/wal-end.ts';
import { beforeHeader } from '../wal/wal-math.ts';

/** The marker of the rewind stays, so that a clone follows (rule S7). */
export class NotWhole extends PostgresError {
  constructor(why: string) {
    super(`rewind: ${why}; the data directory may be inconsistent and must be cloned again`);
  }
}

/**
 * pg_rewind takes a standby that was shut down to have replayed all its WAL. Of one that was stopped on its way back from a
 * crash, what lies between its own checkpoint and the common one is neither copied nor replayed. Any other has made its last
 * restartpoint at the last checkpoint that it replayed.
 * @param commonLsn of the checkpoint from which pg_rewind has begun
 * @throws NotWhole
 */
export function refuseUnreplayed(found: ControlData, commonLsn: number): void {
  if (found.state !== 'shut down in recovery' || commonLsn <= found.checkpointLsn) return;
  throw new NotWhole(
    `pg_rewind started from the checkpoint at ${formatLsn(commonLsn)}, but this standby was stopped before it had replayed that checkpoint (its last is at ${formatLsn(found.checkpointLsn)})`,
  );
}

/**
 * After a crash the WAL is replayed in single-user mode, which ends where the WAL does, and forgets that pages are
 * newer, as they can be just after a rewind. Those pages would not be copied back. Changes nothing; waits for pg_waldump.
 * @throws NotWhole the data come from a rewind or clone, and `from` is there to be copied
 * @throws PostgresError other data lack WAL, it cannot be read, or `from` does not answer
 */
export async function refuseShortWal(
  parts: Parts,
  control: ControlData,
  from: Source,
): Promise<void> {
  const { places, clock } = parts;
  if (control.minRecoveryEndLsn <= control.checkpointLsn) return;
  const waldump = await toolFor(parts, 'pg_waldump');
  const end = await findHeldEnd({
    places,
    control,
    waldump,
    clock,
    timeoutMs: timeoutsOf(parts).stallMs,
  });
  const needed = beforeHeader(control.minRecoveryEndLsn);
  if (end >= needed) return;
  const why = `the WAL of this standby ends at ${formatLsn(end)}, but its pages may be as new as ${formatLsn(needed)}`;
  // Data that have been whole may be so again, by an archive: whether they go is the operator's to say (rule S7).
  const neverWhole = control.backupStartLsn > 0 || (await isNewCopy(places));
  if (!neverWhole || (await from.identify()).inRecovery) throw new PostgresError(why);
  throw new NotWhole(why);
}
