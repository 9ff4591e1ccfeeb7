/** Backs off the starts of a standby that keeps exiting shortly after starting. */

import type { Memory } from '../model/memory.ts';
import type { JobKind, JobState, Observation, PostmasterProcess } from '../model/model.ts';
import { rejoinBackoffMs } from '../model/timing.ts';

/** An end that comes later after the start is one for itself, ms. */
const EARLY_MS = 60_000;
const REPAIRS: readonly JobKind[] = ['clone', 'reinitialize', 'rewind'];

/** @param unasked an end that nothing of ours had begun was found at this look */
export function rememberEarlyEnds(
  before: Memory['earlyEnds'],
  now: number,
  job: JobState | null,
  { kind }: PostmasterProcess,
  unasked: boolean,
): Memory['earlyEnds'] {
  const outcome = job?.outcome ?? null;
  if (job !== null && outcome === null) return before;
  const started = job?.role === 'standby' && outcome?.ok === true;
  const early = started && now - outcome.endedAt < EARLY_MS;
  if (unasked) return early ? { count: (before?.count ?? 0) + 1, at: now } : null;
  const repaired = job !== null && REPAIRS.includes(job.kind) && outcome?.ok === true;
  return repaired || (kind === 'alive' && !early) ? null : before;
}

/** The first is followed by a start at once, as any crash. Null: the next start is due. */
export function pauseAfterEarlyEnds(
  { memory: { earlyEnds }, now }: Observation,
  mostMs = Number.POSITIVE_INFINITY,
): { readonly ms: number; readonly why: string } | null {
  if (earlyEnds === null) return null;
  const { count, at } = earlyEnds;
  const ms = at + Math.min(mostMs, rejoinBackoffMs(count - 1)) - now;
  if (ms <= 0) return null;
  const why = `PostgreSQL exited ${count} times in a row shortly after starting (see the PostgreSQL log); starting it again in ${Math.ceil(ms / 1000)} s`;
  return { ms, why };
}
