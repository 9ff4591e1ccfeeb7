/**
 * Makes a standby that lacks the old primary's shutdown LSN wait, even after a winner lost the key without being
 * promoted (rule F4; test/sim/found/unpromoted-heir-*.json).
 */

import { clusterTimeline, isAhead } from '../model/history.ts';
import { formatLsn } from '../model/lsn.ts';
import type { Memory } from '../model/memory.ts';
import type { ClusterView, Handover, Known } from '../model/model.ts';
import { activeSync } from '../sync/eligibility.ts';
import {
  answerOf,
  type Candidacy,
  type CandidateSituation,
  mayLead,
  neverLeads,
  wait,
} from './candidacy.ts';
import { isExcludedByFailsafe } from './failsafe-exclusion.ts';

/** The last switchover, if its marker is no longer current and no promotion has been recorded since. */
function unmetFloor({ floor, handover, history }: ClusterView): Handover | null {
  if (floor === null || handover?.leader === floor.leader) return null;
  return (clusterTimeline(history) ?? 0) > (floor.timeline ?? 0) ? null : floor;
}

/**
 * Remembers when the leader key was first free again, so that a winner's repeated attempts neither end nor extend the
 * wait. A pause restarts the wait, because the old leader's PostgreSQL is not started during a pause.
 */
export function rememberUnmetShutdownLsn(
  before: Memory['unmetFloor'],
  {
    now,
    cluster,
    paused,
  }: { readonly now: number; readonly cluster: Known<ClusterView>; readonly paused?: boolean },
): Memory['unmetFloor'] {
  if (paused === true) return null;
  if (!cluster.known || cluster.value.floor?.modRevision === before?.modRevision) return before;
  const floor = cluster.value.leader === null ? unmetFloor(cluster.value) : null;
  return floor === null ? null : { modRevision: floor.modRevision, since: now };
}

/**
 * The old leader gets one ttl to return, as if it had kept its key. Synchronous mode needs no wait, because a member
 * that `/sync` allows has every acknowledged commit.
 */
export function behindUnmetShutdownLsn(situation: CandidateSituation): Candidacy | null {
  const { position, name, cluster, unmetShutdownLsnMs: unmetFloorMs, settings } = situation;
  const { leader = name, floorLsn = null, timeline = null } = unmetFloor(cluster) ?? {};
  if (leader === name || floorLsn === null || timeline === null) return null;
  const hasShutdownLsn = !isAhead({ timeline, lsn: floorLsn }, position);
  if (hasShutdownLsn || unmetFloorMs > settings.ttlMs || activeSync(situation) !== null)
    return null;
  if (cannotLead(leader, situation)) return null;
  return wait(
    `this member is at ${formatLsn(position.lsn)}, behind the shutdown LSN ${formatLsn(floorLsn)} of ${leader}, and no member has been promoted since; waiting up to one ttl for ${leader} to return`,
  );
}

function cannotLead(name: string, situation: CandidateSituation): boolean {
  const member = situation.cluster.members.find((one) => one.name === name);
  if (isExcludedByFailsafe(name, situation) || (member !== undefined && !mayLead(member)))
    return true;
  const answer = answerOf(name, situation);
  return answer !== null && neverLeads(name, answer, situation);
}
