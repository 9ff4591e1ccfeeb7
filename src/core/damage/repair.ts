/**
 * A damaged standby is cloned again, and no member is cloned from a damaged one (rule S7).
 *
 * The repair copies from the leader, because only the leader has every commit. It begins once the leader has passed a
 * scan that began after the damage was found: until then, the damaged copy may have the only sound version of some other
 * page. The clone is built beside the old data, and the daemon deletes those only after the new copy has passed a scan too.
 */
import { type Damage, HAS_DAMAGED_DATA, isDamaged, soundnessOf } from '../model/damage.ts';
import { isDrained } from '../model/drain.ts';
import type { ClusterView, Decision, Job, Member, Step } from '../model/model.ts';
import { commitsNeed } from '../operations/stop-blocks-writes.ts';
import { decision, memberNamed, runsAsStandby, type Situation, upstreamOf } from '../situation.ts';
import { withdraw } from '../sync/leave-sync.ts';
import { isProcedureRunning, ownDamage } from './own-damage.ts';

const SOON_MS = 250;
/** Between two attempts, the standby runs on its old data and keeps receiving the WAL. */
const RETRY_MS = 120_000;

export function repairStandby(situation: Situation): Decision | null {
  const { observation, cluster, otherLeader: leader } = situation;
  const damage = ownDamage(observation, cluster);
  if (damage?.repairsItself !== true || leader === null || !mayRepair(situation, damage))
    return null;
  const from = upstreamOf(leader);
  if (from === null || whyNoSource(leader, damage) !== null) return null;
  const isStopped = observation.postgres.postmaster.kind === 'none';
  if (!isStopped && !runsAsStandby(situation)) return null;
  const why = `its data are damaged, and ${leader.name} has passed a scan`;
  const job: Job = isStopped
    ? { kind: 'clone', from, why, basebackup: true, oldData: 'damaged' }
    : { kind: 'stop', mode: 'fast', becomeStandby: true };
  return (
    withdraw(situation, 'follow.repair', 'cloning') ??
    decision(
      observation,
      'follow.repair',
      `${isStopped ? 'cloning this member' : 'stopping the standby to clone it'}: ${why}`,
      [{ do: 'startJob', job }],
      SOON_MS,
    )
  );
}

function mayRepair({ observation, cluster }: Situation, damage: Damage): boolean {
  const { name, now, settings, postgres, memory } = observation;
  if (damage.incarnation !== postgres.incarnation || postgres.interrupted !== null) return false;
  if (settings.paused || (settings.cloneHold ?? settings.stopHold) !== undefined) return false;
  if (isDrained(cluster, name) || isProcedureRunning(cluster)) return false;
  if (now - (memory.failedAt?.clone ?? Number.NEGATIVE_INFINITY) < RETRY_MS) return false;
  if (postgres.postmaster.kind === 'none') return true;
  // Clients suffer nothing from a contained standby, but would from its absence in strict mode.
  const isNeeded = settings.synchronousModeStrict && commitsNeed(observation, cluster);
  return !isNeeded && !anotherGoesFirst(name, cluster);
}

/** A damaged standby still holds the WAL of every commit, so the standbys are repaired one at a time. */
function anotherGoesFirst(name: string, cluster: ClusterView): boolean {
  return cluster.members.some(({ name: other, state, tenure }) => {
    if (other === name || isDrained(cluster, other)) return false;
    if (tenure?.damage === undefined) return state === 'creating replica';
    const isUnderWay = state !== 'running' || tenure.damage.incarnation !== tenure.incarnation;
    return isUnderWay || (other < name && tenure.damage.repairsItself === true);
  });
}

/** Why the leader's copy cannot replace a damaged one yet. Null: it can. */
export function whyNoSource(leader: Member, damage: Damage): string | null {
  if (isDamaged(leader)) return `${leader.name} ${HAS_DAMAGED_DATA}`;
  return soundnessOf(leader, damage) === 'scan'
    ? null
    : `${leader.name} has not passed its scan yet`;
}

/**
 * Holds back any clone whose source is damaged, whichever rule has chosen it. A rewind goes ahead: it copies few pages,
 * and a sound former primary must follow a damaged leader before it can take the role back.
 */
export function withoutDamagedSource(decided: Decision, situation: Situation): Decision {
  const [source] = decided.steps.flatMap(clonesFrom);
  if (source === undefined || !isDamaged(memberNamed(situation.cluster, source))) return decided;
  const { observation } = situation;
  const why = `${source} ${HAS_DAMAGED_DATA}`;
  const { request } = observation;
  const text = `${why}, can not reinitialize`;
  const steps: readonly Step[] =
    request?.do === 'reinitialize'
      ? [{ do: 'answer', request: request.id, status: 503, text, why }]
      : [];
  return decision(observation, 'join.damaged-source', `not cloning: ${why}`, steps, 1000);
}

function clonesFrom(step: Step): string[] {
  if (step.do !== 'startJob') return [];
  const { job } = step;
  return job.kind === 'clone' || job.kind === 'reinitialize' ? [job.from.name] : [];
}
