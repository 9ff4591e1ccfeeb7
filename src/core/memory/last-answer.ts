/** Keeps PostgreSQL's last answer while the next one is late, for health checks only and never for decisions (rule S4). */
import type { JobState } from '../model/model.ts';
import type { PostgresFacts } from '../model/server.ts';

/** The last answer is used for this long after the first cycle without one. Then the server may be hung (rule F2). */
const LATE_MS = 10_000;

export interface LastServerAnswer {
  readonly facts: PostgresFacts;
  /** When the observation that got the answer began. */
  readonly at: number;
  /** The time of the first later cycle without an answer; null if there was none. */
  readonly lateSince: number | null;
}

/** @param at when the observation of `facts` began */
export function rememberServerAnswer(
  before: LastServerAnswer | null,
  now: number,
  facts: PostgresFacts,
  at: number,
): LastServerAnswer | null {
  if (facts.sql.known) return { facts, at, lateSince: null };
  if (before === null || facts.ready === 'rejecting') return null;
  if (!isSameServer(facts, before.facts)) return null;
  return { ...before, lateSince: before.lateSince ?? now };
}

/** The last answer while the next is late. Null if none is late, it is too late, or a job has run since. */
export function lateAnswer(
  last: LastServerAnswer | null,
  now: number,
  job: JobState | null,
): PostgresFacts | null {
  if (last === null || last.lateSince === null || now - last.lateSince >= LATE_MS) return null;
  const { sql } = last.facts;
  // Once the server accepts writes, the rest of a promotion job does not change it.
  const promoted = job?.kind === 'promote' && sql.known && !sql.value.inRecovery;
  const worked = job !== null && (job.outcome === null || job.outcome.endedAt > last.at);
  return worked && !promoted ? null : last.facts;
}

function isSameServer({ postmaster: one }: PostgresFacts, before: PostgresFacts): boolean {
  const { postmaster: other } = before;
  if (one.kind !== 'alive' || other.kind !== 'alive') return false;
  return one.pid === other.pid && one.startTicks === other.startTicks;
}
