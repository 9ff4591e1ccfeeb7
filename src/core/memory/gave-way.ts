/** Remembers why this member lost the leader key while its daemon ran, so that the role does not return at once. */
import type { ReasonToGiveWay } from '../model/degradation.ts';
import type { Memory } from '../model/memory.ts';
import { memberNamed } from '../situation.ts';
import { wasDeposed } from '../takeover/deposed.ts';
import type { CycleObservation } from './cycle.ts';

const REMEMBERED_MS = 600_000;

export function rememberGivingWay(before: Memory, cycle: CycleObservation): Memory['gaveWay'] {
  const reason = presentReason(before, cycle);
  if (reason !== undefined) return { reason, at: cycle.now };
  return before.gaveWay && cycle.now - before.gaveWay.at < REMEMBERED_MS
    ? before.gaveWay
    : undefined;
}

function presentReason(
  { lastLeader, gaveWay }: Memory,
  { name, cluster, job, lease, postgres }: CycleObservation,
): ReasonToGiveWay | undefined {
  if (job?.degradation !== undefined && !lease.holdsLeaderKey) return job.degradation;
  if (!cluster.known) return undefined;
  if (lastLeader?.name === name && wasDeposed(name, cluster.value))
    return postgres.pace?.starved ? 'starved' : 'takeover';
  // The leader stays only while the record lasts, so it lasts as long as the fault that has followed the role.
  const leader = memberNamed(cluster.value, cluster.value.leader?.name ?? '')?.tenure;
  return leader?.followsRole && leader.degradation === gaveWay?.reason
    ? leader.degradation
    : undefined;
}
