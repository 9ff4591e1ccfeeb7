/**
 * Rules for a primary that was suspended because it was cut off or starved (src/ha/takeover). Its clients'
 * statements and cancel requests have queued up, so it may continue only once it is known not to have been replaced.
 */
import type { Decision, Observation } from '../model/model.ts';
import { decision, type Situation } from '../situation.ts';

const SOON_MS = 100;
const AWAITS_VOTES =
  'it has told its standbys that it gets too little processor time, and they may take over';
/** Standbys that reach the leader again withdraw their votes at once. Others get this long to replace it. */
export const VOTES_MS = 5000;

function resume(observation: Observation, why: string): Decision {
  const text = `resuming the suspended primary: ${why}`;
  return decision(observation, 'takeover.resume', text, [{ do: 'resumeServer' }], 0);
}

function wait(observation: Observation, why: string): Decision {
  const text = `the primary stays suspended and answers no client: ${why}`;
  return decision(observation, 'takeover.suspended', text, [], SOON_MS);
}

/** Precedes all other rules, which expect a PostgreSQL that can answer. */
export function endSuspension({ observation, cluster }: Situation): Decision | null {
  if (!observation.suspended) return null;
  if (cluster.leader?.name !== observation.name)
    return decision(
      observation,
      'takeover.deposed',
      `killing the suspended primary: ${cluster.leader === null ? 'it has lost' : `${cluster.leader.name} took`} the leader key`,
      [{ do: 'killEverything' }, { do: 'markStandby' }],
      SOON_MS,
    );
  const { votedSince } = observation.memory;
  if (votedSince !== undefined && observation.now - votedSince < VOTES_MS)
    return wait(observation, 'its standbys have voted for a takeover');
  if (observation.awaitsVotes) return wait(observation, AWAITS_VOTES);
  return resume(observation, 'etcd shows that it is still the leader');
}

/** With its standbys back, the primary runs as in any outage of etcd, and may rely on failsafe mode. */
export function endSuspensionWithoutEtcd(observation: Observation): Decision | null {
  if (!observation.suspended) return null;
  if (observation.awaitsVotes) return wait(observation, AWAITS_VOTES);
  return observation.reachesStandbys
    ? resume(observation, 'its synchronous standbys answer and know of no successor')
    : wait(observation, 'it may have been replaced, and etcd is unreachable');
}
