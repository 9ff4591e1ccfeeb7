/**
 * A member leaves `/sync` before its data directory is touched or its server stopped on purpose
 * (rule S5; contract 5.12, 5.13): what it confirmed is about to be gone, so others confirm first.
 */

import type { Decision } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import { decision, memberNamed, type Situation } from '../situation.ts';
import { activeSync } from './eligibility.ts';
import { includesName } from './quorum.ts';
import { inOtherZone } from './zones.ts';

const SOON_MS = 200;

export function isNamed({ observation, cluster }: Situation): boolean {
  const sync = activeSync({ settings: observation.settings, cluster });
  return sync !== null && includesName(sync.standbys, observation.name);
}

/**
 * Asks the leader to name another, and waits; null when nothing stands in the way any more. Once the
 * store shows what was asked (or, where no data is given up, in any case) twice loop_wait at most, as Patroni's members do: in strict mode with two nodes the leader has nobody else
 * to name. Then the copy comes from the leader itself: before it is consistent it cannot lead, and
 * afterwards it holds all that was acknowledged.
 */
export function withdraw(
  s: Situation,
  rule: RuleId,
  before: string,
  what: 'stops' | 'gives up data' = 'gives up data',
): Decision | null {
  const { observation } = s;
  const since = observation.memory.withdrawingSince;
  if (s.otherLeader === null || !isNamed(s)) return null;
  const asked = what === 'stops' || memberNamed(s.cluster, observation.name)?.tags.nosync === true;
  if (asked && since !== null && observation.now - since >= 2 * observation.settings.loopWaitMs)
    return null;
  return decision(
    observation,
    rule,
    `asking ${s.otherLeader.name} to replace this member in /sync before ${before}`,
    [{ do: 'withdraw' }],
    SOON_MS,
  );
}

/** Whether the leader could name another standby, and a failover candidate, in this member's place. */
export function hasReplacement({
  cluster,
  otherLeader: leader,
  observation: { settings },
}: Situation): boolean {
  const remote = settings.synchronousCrossZone && leader !== null && inOtherZone(settings, leader);
  const named = cluster.sync?.standbys ?? [];
  return cluster.members.some(({ name, leaseId, replicationState, tags }) => {
    if (leaseId === null || replicationState !== 'streaming' || includesName(named, name))
      return false;
    if (remote && !inOtherZone({ tags }, leader)) return false;
    return (
      !tags.nosync && !tags.nofailover && [null, cluster.leader?.name].includes(tags.replicatefrom)
    );
  });
}
