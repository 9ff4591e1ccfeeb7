/** Tracks where this member's WAL ended before it rejoined: only a former primary knows its exact loss. */
import type { JobKind, Observation } from '../../core/model/model.ts';

export interface OwnWalEnd {
  readonly timeline: number;
  /** `replicated`: it follows a later timeline without a rewind, so that timeline has all its WAL. */
  readonly lsn: number | 'replicated';
}

export interface OwnWal {
  /** The timeline on which the data directory was a primary's. Null: none, or it may have been replaced since. */
  readonly wroteOn: number | null;
  readonly end: OwnWalEnd | null;
}

export const NO_OWN_WAL: OwnWal = { wroteOn: null, end: null };

const REPLACING: readonly JobKind[] = ['rewind', 'clone', 'reinitialize'];

export function trackOwnWal(before: OwnWal, { postgres, job, settings }: Observation): OwnWal {
  const { sql, walEnd, dataDirectory, interrupted } = postgres;
  if (sql.known && !sql.value.inRecovery) return { wroteOn: sql.value.timeline, end: null };
  const replaced =
    interrupted !== null ||
    (job !== null && REPLACING.includes(job.kind)) ||
    (dataDirectory.kind === 'cluster' && dataDirectory.unused === true);
  if (replaced) return { ...before, wroteOn: null };
  // The first result counts: the crash recovery before a rewind appends checkpoints.
  if (walEnd.known && walEnd.value.timeline !== before.end?.timeline)
    return { wroteOn: null, end: walEnd.value };
  // In pause the operator may run pg_rewind unnoticed.
  if (settings.paused) return { ...before, wroteOn: null };
  const { wroteOn } = before;
  const receiver = sql.known ? sql.value.walReceiver : null;
  if (wroteOn !== null && receiver?.status === 'streaming' && (receiver.timeline ?? 0) > wroteOn)
    return { wroteOn: null, end: { timeline: wroteOn, lsn: 'replicated' } };
  return before;
}
