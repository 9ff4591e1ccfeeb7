/**
 * A damaged primary switches over to a standby on which the damaged places are sound.
 *
 * Only a standby that has checked those places and has no damage of its own is a candidate. A switchover to any other
 * would cost an outage, and clients would meet damage all the same. The former primary is marked as damaged until it is
 * repaired, so the role cannot move back and forth.
 */
import { soundnessOf } from '../model/damage.ts';
import type { ClusterView, Decision, Observation } from '../model/model.ts';
import { stepDown } from '../operations/switchover.ts';
import { bestSuccessor, mayStepDownUnasked } from '../operations/unrequested-switchover.ts';
import type { Situation } from '../situation.ts';
import { ownDamage } from './own-damage.ts';

/** The members that a damaged leader may switch over to, if they are fit to lead. Empty: the leader stays. */
export function soundSuccessors(
  observation: Pick<Observation, 'name' | 'lease' | 'settings'>,
  cluster: ClusterView,
): readonly string[] {
  const damage = ownDamage(observation, cluster);
  if (damage === null || !mayStepDownUnasked(observation, cluster)) return [];
  return cluster.members.filter((one) => soundnessOf(one, damage) !== null).map(({ name }) => name);
}

export function leaveDamagedPrimary(situation: Situation): Decision | null {
  const best = bestSuccessor(situation, soundSuccessors(situation.observation, situation.cluster));
  if (best === null) return null;
  const why = `switchover to ${best}: ${situation.observation.name}'s data are damaged, and ${best} has found the same places sound`;
  return stepDown(situation, 'hand-over.damaged', why, {
    candidates: [best],
    named: best,
    request: null,
  });
}
