/** A primary that runs while the leader key is on a lease that is not its daemon's. */
import type { Observation, Step } from '../model/model.ts';

/** It may go on for the time that it was given, and no longer (rule S1). */
export function primaryWithoutLease(observation: Observation): readonly Step[] {
  const { deadline } = observation.lease;
  const primary = observation.postgres.sql.known && !observation.postgres.sql.value.inRecovery;
  if (!primary || (deadline !== null && observation.now < deadline)) return [];
  return [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }];
}
