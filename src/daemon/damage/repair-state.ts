/** Explains how far the repair of this member is, and whether it needs the operator. Pure. */
import { isProcedureRunning } from '../../core/damage/own-damage.ts';
import { whyNoSource } from '../../core/damage/repair.ts';
import { rankedFailoverCandidates } from '../../core/election/successors.ts';
import { type Damage, isDamaged, soundnessOf } from '../../core/model/damage.ts';
import { isDrained } from '../../core/model/drain.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { commitsNeed } from '../../core/operations/stop-blocks-writes.ts';
import { memberNamed } from '../../core/situation.ts';
import type { RepairState } from '../../protocol/damage.ts';
import type { Snapshot } from '../../status/status.ts';

export interface RepairFacts
  extends Pick<Snapshot, 'name' | 'settings' | 'cluster' | 'job' | 'cloneError'> {
  readonly damage: Damage;
  /** The member has been cloned since the damage was found. */
  readonly isReplaced: boolean;
  /** Why a clone must delete data. Null: it need not. */
  readonly obstacle: string | null;
}

const underWay = (why: string): RepairState => ({ repair: 'under-way', why });
const blocked = (why: string): RepairState => ({ repair: 'blocked', why });

export function repairState(facts: RepairFacts): RepairState {
  const { name, cluster, job, settings } = facts;
  if (facts.isReplaced) return underWay('it has been cloned, and its new copy is being scanned');
  if (facts.damage.places.length === 0)
    return underWay('the damaged places are sound or unused now, and it is being scanned');
  if (job?.outcome === null && ['clone', 'reinitialize'].includes(job.kind))
    return underWay(`it is being cloned from ${job.source}`);
  if (cluster?.leader == null) return blocked('there is no leader');
  if (cluster.members.every((member) => member.name === name || isDamaged(member)))
    return { repair: 'no-sound-copy', why: 'no member that answers has sound data' };
  if (settings.paused) return blocked('the cluster is paused');
  if (isProcedureRunning(cluster)) return blocked(`"${cluster.procedure?.title}" is running`);
  return cluster.leader.name === name ? ofLeader(facts, cluster) : ofStandby(facts, cluster);
}

function ofLeader({ name, damage, settings }: RepairFacts, cluster: ClusterView): RepairState {
  const sound = cluster.members.filter((member) => soundnessOf(member, damage) !== null);
  if (sound.length === 0) return blocked('no other member has found the same places sound yet');
  const candidates = rankedFailoverCandidates(cluster, name, settings);
  const successor = sound.find((member) => candidates.includes(member.name));
  if (successor !== undefined) return underWay(`it switches over to ${successor.name}`);
  const names = sound.map((member) => member.name).join(', ');
  return blocked(
    `the same places are sound on ${names}, but no such member is a failover candidate`,
  );
}

function ofStandby(facts: RepairFacts, cluster: ClusterView): RepairState {
  const { name, damage, obstacle, settings, cloneError } = facts;
  const leader = memberNamed(cluster, cluster.leader?.name ?? '');
  if (leader === null) return blocked('the leader has no member key');
  const noSource = whyNoSource(leader, damage);
  if (noSource !== null)
    return isDamaged(leader)
      ? blocked(noSource)
      : underWay(`it will be cloned once ${leader.name} has passed a scan`);
  if (obstacle !== null) return { repair: 'needs-reinit', why: obstacle };
  const hold = settings.cloneHold ?? settings.stopHold;
  if (hold !== undefined) return blocked(hold);
  if (isDrained(cluster, name)) return blocked('it is drained');
  if (settings.synchronousModeStrict && commitsNeed({ name, settings }, cluster))
    return {
      repair: 'needs-reinit',
      why: 'in strict mode, commits would wait until its clone has ended',
    };
  if (cloneError !== undefined) return blocked(`its last clone failed (${cloneError})`);
  return underWay(`it is cloned from ${leader.name} as soon as no other member is being cloned`);
}
