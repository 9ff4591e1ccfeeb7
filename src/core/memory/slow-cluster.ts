/**
 * Time limits double with each failed attempt. With fixed limits, machines that are all slow would pass the leader key
 * around and never have a primary (rule S11).
 */
import type { Memory } from '../model/memory.ts';
import type { Observation } from '../model/model.ts';
import { longestCycleMs } from '../model/timing.ts';
import type { CycleObservation } from './cycle.ts';

const MOST_DOUBLINGS = 3;
const STEP_MS = 2000;

const doubled = (times: number): number => 2 ** Math.min(times, MOST_DOUBLINGS);

export function rememberWinner(
  before: Memory['winner'],
  { cluster }: Pick<CycleObservation, 'cluster'>,
): Memory['winner'] {
  if (!cluster.known || cluster.value.leader === null) return before;
  const { name, createRevision } = cluster.value.leader;
  const role = cluster.value.members.find((member) => member.name === name)?.role;
  if (role === 'primary' || role === 'standby_leader')
    return { name, createRevision, promoted: true, failedBefore: 0 };
  if (before?.name === name && before.createRevision === createRevision) return before;
  const failedBefore = before?.promoted === false ? before.failedBefore + 1 : 0;
  return { name, createRevision, promoted: false, failedBefore };
}

/** The factor for the time after which a winner releases the leader key. It is 1 for the first winner. */
export function failedElectionsFactor({ winner }: Pick<Memory, 'winner'>): number {
  return doubled(winner?.failedBefore ?? 0);
}

/** The timeout for a change of `synchronous_standby_names`, and for each query of a promotion. */
export function stepTimeoutMs({
  memory,
  settings,
}: Pick<Observation, 'memory' | 'settings'>): number {
  const promotions = memory.failures.filter(({ kind }) => kind === 'promote').length;
  const own = Math.max(promotions, memory.failedNameChanges ?? 0);
  const grownMs = STEP_MS * doubled(own + (memory.winner?.failedBefore ?? 0));
  // The lease is not renewed during an HA cycle that takes too long.
  return Math.min(grownMs, longestCycleMs(settings) / 3);
}
