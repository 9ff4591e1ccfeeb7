/**
 * A member leaves `/sync` before its data directory is changed or its server is stopped on purpose, so that other
 * standbys take over its part of the guarantee first (rule S5).
 */

import type { Decision } from '../model/model.ts';
import type { RuleId } from '../model/rules.ts';
import { decision, memberNamed, type Situation } from '../situation.ts';
import { activeSync } from './eligibility.ts';
import { includesName } from './quorum.ts';
import { inOtherZone } from './zones.ts';

const SOON_MS = 200;

export function isListedInSync({ observation, cluster }: Situation): boolean {
  const sync = activeSync({ settings: observation.settings, cluster });
  return sync !== null && includesName(sync.standbys, observation.name);
}

/**
 * Asks the leader to replace this member in `/sync`, and waits. Returns null when the member may proceed.
 *
 * As in Patroni, the wait ends after twice loop_wait, because in strict mode the leader may have no replacement. A
 * member that discards data also needs its request to be visible in etcd. It then copies from the leader itself: the
 * copy cannot lead before it is consistent, and has every acknowledged commit afterwards.
 */
export function withdraw(
  situation: Situation,
  rule: RuleId,
  before: string,
  what: 'stops' | 'gives up data' = 'gives up data',
): Decision | null {
  const { observation } = situation;
  const since = observation.memory.withdrawingSince;
  if (situation.otherLeader === null || !isListedInSync(situation)) return null;
  const asked =
    what === 'stops' || memberNamed(situation.cluster, observation.name)?.tags.nosync === true;
  if (asked && since !== null && observation.now - since >= 2 * observation.settings.loopWaitMs)
    return null;
  return decision(
    observation,
    rule,
    `asking ${situation.otherLeader.name} to replace this member in /sync before ${before}`,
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
