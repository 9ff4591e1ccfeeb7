/** The silences as the status and the commands show them. */
import type { Silence } from '../core/model/health-lists.ts';

export function silencesInForce(silences: readonly Silence[] | undefined, now: number): Silence[] {
  return (silences ?? []).filter(({ until }) => Date.parse(until) > now);
}
