/** What the switchovers have in common that a leader begins by itself, for damaged data or for a degradation. */
import { isProcedureRunning } from '../damage/own-damage.ts';
import type { ClusterView, Observation } from '../model/model.ts';
import type { Situation } from '../situation.ts';
import { candidatesFor, leaderFacts, leadsAndRuns } from './switchover.ts';

/** A switchover that fails restarts the primary. */
const RETRY_MS = 30_000;

const TO_ANY_MEMBER = { leader: null, candidate: null, scheduledAt: null, modRevision: 0 };

/** This member is the leader, and the operator has not taken control of the role. */
export function mayStepDownUnasked(
  { name, settings }: Pick<Observation, 'name' | 'settings'>,
  cluster: ClusterView,
): boolean {
  const mayMove = !settings.paused && !cluster.full && !isProcedureRunning(cluster);
  return mayMove && cluster.leader?.name === name;
}

/** The best of these members that can take over without a loss; null: the leader stays for now. */
export function bestSuccessor(situation: Situation, names: readonly string[]): string | null {
  const { observation } = situation;
  if (names.length === 0 || !leadsAndRuns(situation)) return null;
  const failedAt = observation.memory.failedAt?.handover;
  if (failedAt !== undefined && observation.now - failedAt < RETRY_MS) return null;
  const peers = observation.peers.filter(({ name }) => names.includes(name));
  return candidatesFor({ ...leaderFacts(situation), peers }, TO_ANY_MEMBER).able[0] ?? null;
}
