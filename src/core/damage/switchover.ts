/**
 * A damaged primary switches over to a standby on which the damaged places are sound.
 *
 * Only a standby that has checked those places and has no damage of its own is a candidate. A switchover to any other
 * would cost an outage, and clients would meet damage all the same. The former primary is marked as damaged until it is
 * repaired, so the role cannot move back and forth.
 */
import { soundnessOf } from '../model/damage.ts';
import type { ClusterView, Decision, Observation } from '../model/model.ts';
import { candidatesFor, leaderFacts, leadsAndRuns, stepDown } from '../operations/switchover.ts';
import type { Situation } from '../situation.ts';
import { isProcedureRunning, ownDamage } from './own-damage.ts';

/** A switchover that fails restarts the primary. */
const RETRY_MS = 30_000;

const TO_ANY_MEMBER = { leader: null, candidate: null, scheduledAt: null, modRevision: 0 };

/** The members that a damaged leader may switch over to, if they are fit to lead. Empty: the leader stays. */
export function soundSuccessors(
  observation: Pick<Observation, 'name' | 'lease' | 'settings'>,
  cluster: ClusterView,
): readonly string[] {
  const damage = ownDamage(observation, cluster);
  const mayMove = !observation.settings.paused && !cluster.full && !isProcedureRunning(cluster);
  if (damage === null || cluster.leader?.name !== observation.name || !mayMove) return [];
  return cluster.members.filter((one) => soundnessOf(one, damage) !== null).map(({ name }) => name);
}

export function leaveDamagedPrimary(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const sound = soundSuccessors(observation, cluster);
  if (sound.length === 0 || !leadsAndRuns(situation)) return null;
  const failedAt = observation.memory.failedAt?.handover;
  if (failedAt !== undefined && observation.now - failedAt < RETRY_MS) return null;
  const peers = observation.peers.filter(({ name }) => sound.includes(name));
  const { able } = candidatesFor({ ...leaderFacts(situation), peers }, TO_ANY_MEMBER);
  const [best] = able;
  if (best === undefined) return null;
  const why = `switchover to ${best}: this member's data are damaged, and ${best} has found the same places sound`;
  return stepDown(situation, 'hand-over.damaged', why, {
    candidates: [best],
    named: best,
    request: null,
  });
}
