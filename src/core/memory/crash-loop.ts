/** Backs off the starts of a standby that keeps exiting shortly after starting. */

import type { Memory } from '../model/memory.ts';
import type { JobKind, JobState, Observation, PostmasterProcess } from '../model/model.ts';
import { rejoinBackoffMs } from '../model/timing.ts';

/** After an exit later than this after the start, the standby is started again without a backoff. */
const EARLY_MS = 60_000;
/** A standby that has run for this long is worth waiting for when it exits, because its next run may be as long. */
const BRIEF_MS = 10_000;
const REPAIRS: readonly JobKind[] = ['clone', 'reinitialize', 'rewind'];

/** @param unplanned this cycle found an exit that the daemon did not cause */
export function rememberEarlyExits(
  before: Memory['earlyEnds'],
  now: number,
  job: JobState | null,
  { kind }: PostmasterProcess,
  unplanned: boolean,
): Memory['earlyEnds'] {
  const outcome = job?.outcome ?? null;
  if (job !== null && outcome === null) return before;
  const started = job?.role === 'standby' && outcome?.ok === true;
  const ranMs = started ? now - outcome.endedAt : Number.POSITIVE_INFINITY;
  if (unplanned) {
    if (ranMs >= EARLY_MS) return null;
    const brief = ranMs < BRIEF_MS ? (before?.brief ?? 0) + 1 : 0;
    return { count: (before?.count ?? 0) + 1, brief, at: now };
  }
  const repaired = job !== null && REPAIRS.includes(job.kind) && outcome?.ok === true;
  if (before === null || repaired) return null;
  if (kind !== 'alive' || ranMs < BRIEF_MS) return before;
  return ranMs < EARLY_MS ? { ...before, brief: 0 } : null;
}

/** The remaining backoff; null if the next start is due. After the first exit, the standby is started at once. */
export function backoffAfterEarlyExits(
  { memory: { earlyEnds }, now }: Observation,
  maxMs = Number.POSITIVE_INFINITY,
): { readonly ms: number; readonly why: string } | null {
  if (earlyEnds === null) return null;
  const { count, at } = earlyEnds;
  const ms = at + Math.min(maxMs, rejoinBackoffMs(count - 1)) - now;
  if (ms <= 0) return null;
  const why = `PostgreSQL exited ${count} times in a row shortly after starting (see the PostgreSQL log); starting it again in ${Math.ceil(ms / 1000)} s`;
  return { ms, why };
}
