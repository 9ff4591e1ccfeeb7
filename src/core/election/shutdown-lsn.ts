/**
 * Makes a standby that lacks the old primary's shutdown LSN wait, even after a winner lost the key unpromoted
 * (rule F4; simulator, test-725870).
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
import { isLeftOut } from './failsafe-exclusion.ts';

/** The last hand-over, if its marker no longer stands and no promotion is on record. */
function unmetFloor({ floor, handover, history }: ClusterView): Handover | null {
  if (floor === null || handover?.leader === floor.leader) return null;
  return (clusterTimeline(history) ?? 0) > (floor.timeline ?? 0) ? null : floor;
}

/**
 * From the first vacancy on: a winner that tries again and again neither ends the wait nor makes it longer. A pause begins
 * it anew, as nothing starts the former leader's PostgreSQL then.
 */
export function rememberUnmetFloor(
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
 * The former leader gets a ttl to come back, as if it had kept its key. Whom `/sync` lets lead lacks nothing that was
 * acknowledged.
 */
export function belowUnmetFloor(situation: CandidateSituation): Candidacy | null {
  const { position, name, cluster, unmetFloorMs, settings } = situation;
  const { leader = name, floorLsn = null, timeline = null } = unmetFloor(cluster) ?? {};
  if (leader === name || floorLsn === null || timeline === null) return null;
  const holds = !isAhead({ timeline, lsn: floorLsn }, position);
  if (holds || unmetFloorMs > settings.ttlMs || activeSync(situation) !== null) return null;
  if (cannotLead(leader, situation)) return null;
  return wait(
    `this member is at ${formatLsn(position.lsn)}, behind the shutdown LSN ${formatLsn(floorLsn)} of ${leader}, and no member has been promoted since; waiting up to one ttl for ${leader} to return`,
  );
}

function cannotLead(name: string, situation: CandidateSituation): boolean {
  const member = situation.cluster.members.find((one) => one.name === name);
  if (isLeftOut(name, situation) || (member !== undefined && !mayLead(member))) return true;
  const answer = answerOf(name, situation);
  return answer !== null && neverLeads(name, answer, situation);
}
