/**
 * A primary with an ailment switches over to a standby that has shown itself free of it. The standbys flush the same WAL
 * and run the same probes, so their measurements can be compared with the primary's. If they are no better, the fault is
 * on every machine, and the primary stays.
 */
import { missingOn } from '../election/missing-software.ts';
import { type AilmentCause, isManyTimesFaster } from '../model/ailment.ts';
import { LOGIN_PROBE_MS } from '../model/broken-logins.ts';
import type { ClusterView, Decision, Observation, PeerFacts } from '../model/model.ts';
import { isHeldBack } from '../model/replay-obstacle.ts';
import { stepDown } from '../operations/switchover.ts';
import { bestSuccessor, mayStepDownUnasked } from '../operations/unrequested-switchover.ts';
import { memberNamed, type Situation } from '../situation.ts';
import { type Ailment, ailmentOf, followsRole } from './ailments.ts';

type Answer = Extract<PeerFacts['answer'], { known: true }>['value'];

/** The ailment for which this leader looks for a successor; null: it stays. */
export function ailmentToLeaveFor(
  observation: Pick<Observation, 'name' | 'postgres' | 'settings' | 'memory'>,
  cluster: ClusterView,
): Ailment | null {
  const ailment = observation.settings.standbyCluster ? null : ailmentOf(observation);
  if (ailment === null || !mayStepDownUnasked(observation, cluster)) return null;
  return followsRole(ailment, observation, cluster) ? null : ailment;
}

export function leaveAilingPrimary(situation: Situation): Decision | null {
  const { observation, cluster } = situation;
  const ailment = ailmentToLeaveFor(observation, cluster);
  if (ailment === null) return null;
  const better = observation.peers.flatMap(({ name, answer }) => {
    const fit = answer.known && isFit(name, answer.value, ailment, situation);
    const why = fit ? advantage(ailment.cause, observation, name, answer.value) : null;
    return why === null ? [] : [{ name, why }];
  });
  const names = better.map(({ name }) => name);
  const successor = bestSuccessor(situation, names);
  const best = better.find(({ name }) => name === successor);
  if (best === undefined) return null;
  const why = `switchover to ${best.name}: for ${Math.round(ailment.forMs / 1000)} s, ${best.why}`;
  return stepDown(situation, 'hand-over.ailing', why, {
    candidates: [best.name],
    named: best.name,
    request: null,
    ailment: ailment.cause,
  });
}

/** A slow primary is better than one that cannot serve all the data, or whose promotion waits for replay. */
function isFit(
  name: string,
  { replay }: Answer,
  { cause }: Ailment,
  { observation, cluster }: Situation,
): boolean {
  // Even a slow member is better than one that admits no client.
  if (cause !== 'shortage' && memberNamed(cluster, name)?.tenure?.ailment) return false;
  return (
    !isHeldBack(replay?.obstacle) &&
    missingOn(name, cluster) <= missingOn(observation.name, cluster)
  );
}

/** Compares the two members for the operator. Null: the other is no better, or does not report that (rule S4). */
function advantage(
  cause: AilmentCause,
  { postgres: { pace, shortage } }: Observation,
  name: string,
  { flushMs, cpuWaitMs, loginWorkedMs }: Answer,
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
      const times = compared(pace?.starved?.cpuWaitMs, cpuWaitMs);
      return (
        times &&
        `this machine has lacked processor time, of which PostgreSQL uses little: each wait takes ${times}`
      );
    }
    case 'shortage':
      return loginWorkedMs !== undefined && loginWorkedMs < 2 * LOGIN_PROBE_MS
        ? `every new login has failed here (${shortage?.error}), and logins to ${name} work`
        : null;
  }
}
