/** Tracks how long the leader has been reachable while this standby is not streaming. */

export interface LeaderAnswers {
  readonly name: string;
  /** When the leader last answered. */
  readonly at: number;
  /** How long it had been answering by then. */
  readonly forMs: number;
}

/**
 * The most that the interval between two cycles counts for. A daemon that was frozen does not know whether the leader
 * answered or the standby streamed in the meantime.
 */
const UNWATCHED_MS = 5000;

/** Returns the duration in ms, or 0 if this leader did not answer in the last cycle. */
export function answeredFor(answers: LeaderAnswers | null, name: string, now: number): number {
  return answers?.name === name ? answers.forMs + Math.min(now - answers.at, UNWATCHED_MS) : 0;
}

/** @param name the leader that answered in this cycle; null if none did */
export function rememberLeaderAnswers(
  before: LeaderAnswers | null,
  name: string | null,
  now: number,
): LeaderAnswers | null {
  return name === null ? null : { name, at: now, forMs: answeredFor(before, name, now) };
}
