/** Rules for a member that has won the leader key and fails to become the primary. */

import { mayLead } from '../election/candidacy.ts';
import { requestedFailover } from '../election/requested-candidate.ts';
import { failoverPossible } from '../election/successors.ts';
import { failedPromotion } from '../memory/job-results.ts';
import type { Decision, Member } from '../model/model.ts';
import { isPeer } from '../model/release.ts';
import { rejoinBackoffMs } from '../model/timing.ts';
import { decision, runsAsPrimary, runsAsStandby, type Situation } from '../situation.ts';
import { activeSync, electors, syncEligibility } from '../sync/eligibility.ts';
import { includesName } from '../sync/quorum.ts';
import { killAndResign, resignAsStandby } from './pending-promotion.ts';

const RECHECK_MS = 1000;

/** Unlike a failed primary, this member stays a standby and votes for its successor. */
export function anotherCanBePromoted({
  observation: { name, settings },
  cluster,
}: Situation): boolean {
  const sync = activeSync({ settings, cluster });
  if (sync === null || cluster.full) return failoverPossible(cluster, name, settings);
  const others = cluster.members.filter((one) => one.name !== name && one.state === 'running');
  // The candidate of a manual failover needs neither /sync nor votes.
  if (others.some((one) => one.name === requestedFailover(cluster) && mayLead(one))) return true;
  const mayWin = (member: Member): boolean =>
    syncEligibility(member.name, { settings, cluster }) !== 'no' || isPeer(member);
  const voters = others.filter((one) => includesName(electors(sync), one.name));
  return voters.length >= sync.quorum && others.some((one) => mayLead(one) && mayWin(one));
}

/** Without another candidate the server keeps running: after a restart it would have to replay again. */
export function promoteFailed(situation: Situation): Decision | null {
  const { observation, ours } = situation;
  const failed = failedPromotion(observation.memory);
  if (!ours || failed === null || runsAsPrimary(situation)) return null;
  if (anotherCanBePromoted(situation))
    return decision(
      observation,
      'lead.promote-failed',
      `${failed.why}; releasing the leader key`,
      runsAsStandby(situation) ? resignAsStandby(observation) : killAndResign(),
      RECHECK_MS,
    );
  const pauseMs = failed.at + rejoinBackoffMs(failed.attempts) - observation.now;
  if (pauseMs <= 0 || !runsAsStandby(situation)) return null;
  return decision(
    observation,
    'lead.promote-failed',
    `${failed.why}; retrying soon because no other member can take over`,
    [],
    Math.min(pauseMs, RECHECK_MS),
  );
}
