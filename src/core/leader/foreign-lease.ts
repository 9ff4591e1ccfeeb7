/** A primary that runs while the leader key is on a lease that is not its daemon's. */
import type { Observation, Step } from '../model/model.ts';

/** It may go on for the time that it was given, and no longer (rule S1). */
export function primaryWithoutLease(seen: Observation): readonly Step[] {
  const { deadline } = seen.lease;
  const primary = seen.postgres.sql.known && !seen.postgres.sql.value.inRecovery;
  if (!primary || (deadline !== null && seen.now < deadline)) return [];
  return [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }];
}
