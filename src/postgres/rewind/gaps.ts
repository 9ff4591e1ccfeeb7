/** Detects standbys that pg_rewind would accept as consistent, leaving them with other rows than the leader has. */
import { formatLsn } from '../../core/model/lsn.ts';
import type { Source } from '../exec/tool-progress.ts';
import { type Parts, timeoutsOf, toolFor } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import type { ControlData } from '../wal/controlfile.ts';
import { findEndOfWalFiles, isNewCopy } from '../wal/wal-end.ts';
import { beforeHeader } from '../wal/wal-math.ts';

/** The data directory may be inconsistent. The rewind marker stays, so that a clone follows (rule S7). */
export class InconsistentData extends PostgresError {
  constructor(why: string) {
    super(`rewind: ${why}; the data directory may be inconsistent and must be cloned again`);
  }
}

/**
 * pg_rewind assumes that a cleanly stopped standby has replayed all its WAL. If it was stopped while recovering
 * from a crash, the changes between its own checkpoint and the common one are neither copied nor replayed. Any
 * other standby made its last restartpoint at the last checkpoint that it replayed.
 * @param commonLsn the checkpoint from which pg_rewind started
 * @throws InconsistentData
 */
export function refuseUnreplayed(found: ControlData, commonLsn: number): void {
  if (found.state !== 'shut down in recovery' || commonLsn <= found.checkpointLsn) return;
  throw new InconsistentData(
    `pg_rewind started from the checkpoint at ${formatLsn(commonLsn)}, but this standby was stopped before it had replayed that checkpoint (its last is at ${formatLsn(found.checkpointLsn)})`,
  );
}

/**
 * Crash recovery in single-user mode stops at the end of the WAL even if some pages are newer, as they can be just
 * after a rewind. pg_rewind would not replace those pages. This check runs pg_waldump and changes nothing.
 * @throws InconsistentData if the data comes from a rewind or clone, and `from` can be cloned
 * @throws PostgresError if other data lacks WAL, the WAL is unreadable, or `from` does not answer
 */
export async function refuseShortWal(
  parts: Parts,
  control: ControlData,
  from: Source,
): Promise<void> {
  const { places, clock } = parts;
  if (control.minRecoveryEndLsn <= control.checkpointLsn) return;
  const waldump = await toolFor(parts, 'pg_waldump');
  const end = await findEndOfWalFiles({
    places,
    control,
    waldump,
    clock,
    timeoutMs: timeoutsOf(parts).stallMs,
  });
  const needed = beforeHeader(control.minRecoveryEndLsn);
  if (end >= needed) return;
  const why = `the WAL of this standby ends at ${formatLsn(end)}, but its pages may be as new as ${formatLsn(needed)}`;
  // Data that was once consistent may be recoverable from an archive, so the operator decides (rule S7).
  const neverWhole = control.backupStartLsn > 0 || (await isNewCopy(places));
  if (!neverWhole || (await from.identifyForRewind()).inRecovery) throw new PostgresError(why);
  throw new InconsistentData(why);
}
