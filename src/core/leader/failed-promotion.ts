/** Rules for a member that has won the leader key and fails to become the primary. */
import { mayLead } from '../election/candidacy.ts';
import { failoverPossible } from '../election/successors.ts';
import { failedPromotion } from '../memory/job-results.ts';
import { hungAfterMs } from '../memory/unresponsive.ts';
import type { Decision, Member } from '../model/model.ts';
import { rejoinBackoffMs } from '../model/timing.ts';
import {
  decision,
  runningJob,
  runsAsPrimary,
  runsAsStandby,
  type Situation,
} from '../situation.ts';
import { activeSync, isSynchronous, syncEligibility } from '../sync/eligibility.ts';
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
  const mayWin = ({ name, tenure }: Member): boolean =>
    syncEligibility(name, { settings, cluster }) !== 'no' || tenure?.fastForward === true;
  const voters = others.filter((one) => isSynchronous(one.name, cluster));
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

/** Null: no promotion hangs. Replay counts as progress (rule S11), and `pre_promote` has its own timeout. */
export function whyPromotionHangs({ observation }: Situation): string | null {
  const job = runningJob(observation);
  if (job?.kind !== 'promote' || job.stage === 'beginning') return null;
  const idleMs = observation.now - (job.heardAt ?? job.startedAt);
  if (idleMs < hungAfterMs(observation.settings)) return null;
  return `the promotion has made no progress for ${Math.round(idleMs / 1000)} s`;
}
