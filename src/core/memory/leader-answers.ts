/** Tracks how long the leader has been reachable while this standby is not streaming. */

export interface LeaderAnswers {
  readonly name: string;
  /** When it last answered. */
  readonly at: number;
  /** For how long it had done so by then, ms. */
  readonly forMs: number;
}

/**
 * What counts of the time from one look to the next, at the most, ms. Of a daemon that stood still nobody knows whether
 * the leader answered meanwhile, nor whether the standby streamed (simulator, test-170376).
 */
const UNWATCHED_MS = 5000;

/** ms; 0 where it did not answer at the last look. */
export function answeredFor(answers: LeaderAnswers | null, name: string, now: number): number {
  return answers?.name === name ? answers.forMs + Math.min(now - answers.at, UNWATCHED_MS) : 0;
}

/** @param name the leader that has answered now; null: none has */
export function rememberLeaderAnswers(
  before: LeaderAnswers | null,
  name: string | null,
  now: number,
): LeaderAnswers | null {
  return name === null ? null : { name, at: now, forMs: answeredFor(before, name, now) };
}
