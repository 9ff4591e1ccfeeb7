/** Keeps PostgreSQL's last answer while the next one is late, for health checks only and never for decisions (rule S4). */
import type { JobState } from '../model/model.ts';
import type { PostgresFacts } from '../model/server.ts';

/** No longer than that after the first look without an answer, ms: from then on it may be hung (rule F2). */
const LATE_MS = 10_000;

export interface LastHeard {
  readonly facts: PostgresFacts;
  /** When the look began that heard it, monotonic ms. */
  readonly at: number;
  /** The first look since that did not; null: there was none. */
  readonly lateSince: number | null;
}

/** @param at when the look behind `facts` began, monotonic ms */
export function rememberHeard(
  before: LastHeard | null,
  now: number,
  facts: PostgresFacts,
  at: number,
): LastHeard | null {
  if (facts.sql.known) return { facts, at, lateSince: null };
  if (before === null || facts.ready === 'rejecting') return null;
  if (!isSameServer(facts, before.facts)) return null;
  return { ...before, lateSince: before.lateSince ?? now };
}

/** Null: it is not late, or too late, or `job` has worked on it since. */
export function lateAnswer(
  heard: LastHeard | null,
  now: number,
  job: JobState | null,
): PostgresFacts | null {
  if (heard === null || heard.lateSince === null || now - heard.lateSince >= LATE_MS) return null;
  const { sql } = heard.facts;
  // What is left of a promotion once the server takes writes changes nothing about it.
  const promoted = job?.kind === 'promote' && sql.known && !sql.value.inRecovery;
  const worked = job !== null && (job.outcome === null || job.outcome.endedAt > heard.at);
  return worked && !promoted ? null : heard.facts;
}

function isSameServer({ postmaster: one }: PostgresFacts, before: PostgresFacts): boolean {
  const { postmaster: other } = before;
  if (one.kind !== 'alive' || other.kind !== 'alive') return false;
  return one.pid === other.pid && one.startTicks === other.startTicks;
}
