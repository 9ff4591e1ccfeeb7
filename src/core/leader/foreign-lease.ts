/** Handles a primary that runs while the leader key is on a lease that does not belong to its daemon. */
import type { Observation, Step } from '../model/model.ts';

/** The primary may run until its existing deadline, and is then stopped (rule S1). */
export function primaryWithoutLease(observation: Observation): readonly Step[] {
  const { deadline } = observation.lease;
  const primary = observation.postgres.sql.known && !observation.postgres.sql.value.inRecovery;
  if (!primary || (deadline !== null && observation.now < deadline)) return [];
  return [{ do: 'startJob', job: { kind: 'stop', mode: 'immediate', becomeStandby: true } }];
}
