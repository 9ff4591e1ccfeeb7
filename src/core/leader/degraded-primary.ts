/**
 * A primary with a degradation switches over to a standby that has shown itself free of it. The standbys flush the same WAL
 * and run the same probes, so their measurements can be compared with the primary's. If they are no better, the fault is
 * on every machine, and the primary stays.
 */
import { missingOn } from '../election/missing-software.ts';
import { LOGIN_PROBE_MS } from '../model/broken-logins.ts';
import { type DegradationCause, isManyTimesFaster } from '../model/degradation.ts';
import type { ClusterView, Decision, Observation, PeerFacts } from '../model/model.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import { stepDown } from '../operations/switchover.ts';
import { bestSuccessor, mayStepDownUnasked } from '../operations/unrequested-switchover.ts';
import { memberNamed, type Situation } from '../situation.ts';
import { type Degradation, degradationOf, followsRole } from './degradations.ts';

type Answer = Extract<PeerFacts['answer'], { known: true }>['value'];

/** The degradation for which this leader looks for a successor; null: it stays. */
export function degradationToLeaveFor(
  observation: Pick<Observation, 'name' | 'postgres' | 'settings' | 'memory'>,
  cluster: ClusterView,
): Degradation | null {
  const degradation = observation.settings.standbyCluster ? null : degradationOf(observation);
  if (degradation === null || !mayStepDownUnasked(observation, cluster)) return null;
  return followsRole(degradation, observation, cluster) ? null : degradation;
}

export function leaveDegradedPrimary(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const degradation = degradationToLeaveFor(observation, cluster);
  if (degradation === null) return null;
  const better = observation.peers.flatMap(({ name, answer }) => {
    const fit = answer.known && isFit(name, answer.value, degradation, situation);
    const why = fit ? advantage(degradation.cause, observation, name, answer.value) : null;
    return why === null ? [] : [{ name, why }];
  });
  const names = better.map(({ name }) => name);
  const successor = bestSuccessor(situation, names);
  const best = better.find(({ name }) => name === successor);
  if (best === undefined) return null;
  const why = `switchover to ${best.name}: for ${Math.round(degradation.forMs / 1000)} s, ${best.why}`;
  return stepDown(situation, 'hand-over.degraded', why, {
    candidates: [best.name],
    named: best.name,
    request: null,
    degradation: degradation.cause,
  });
}

/** A slow primary is better than one that cannot serve all the data, or whose promotion waits for replay. */
function isFit(
  name: string,
  { replay }: Answer,
  { cause }: Degradation,
  { observation, cluster }: Situation,
): boolean {
  // Even a slow member is better than one that admits no client.
  if (cause !== 'shortage' && memberNamed(cluster, name)?.tenure?.degradation) return false;
  return (
    !isHeldBack(replay?.obstacle) &&
    missingOn(name, cluster) <= missingOn(observation.name, cluster)
  );
}

/** Compares the two members for the operator. Null: the other is no better, or does not report that (rule S4). */
function advantage(
  cause: DegradationCause,
  { postgres: { pace, shortage } }: Observation,
  name: string,
  { flushMs, cpuWaitRatio, loginWorkedMs }: Answer,
): string | null {
  const compared = (own: number | undefined, theirs: number | undefined): string | null =>
    isManyTimesFaster(theirs, own)
      ? `${own?.toFixed(0)} ms, against ${theirs?.toFixed(0)} ms on ${name}`
      : null;
  switch (cause) {
    case 'slow-disk': {
      const times = compared(pace?.slowDisk?.flushMs, flushMs);
      return times && `this member's disk has been slow without being busy: a flush takes ${times}`;
    }
    case 'starved': {
      const times = compared(pace?.starved?.cpuWaitRatio, cpuWaitRatio);
      return (
        times &&
        `this machine has lacked processor time, of which PostgreSQL uses little: each millisecond of work waits ${times}`
      );
    }
    case 'shortage':
      return loginWorkedMs !== undefined && loginWorkedMs < 2 * LOGIN_PROBE_MS
        ? `every new login has failed here (${shortage?.error}), and logins to ${name} work`
        : null;
  }
}
