/** Finds out whether this member could be promoted. */
import { failedPromotion } from '../memory/job-results.ts';
import { failedElectionsFactor } from '../memory/slow-cluster.ts';
import { diskPendingMs, hungAfterMs } from '../memory/unresponsive.ts';
import { unfinished } from '../model/member-state.ts';
import type { Observation } from '../model/model.ts';
import type { PromotionObstacle } from '../model/promotion-obstacle.ts';

type Local = Pick<Observation, 'postgres' | 'memory' | 'job' | 'settings' | 'now'>;

export function promotionObstacle(local: Local): PromotionObstacle | undefined {
  const { postgres, memory, settings, now } = local;
  const isPrimary = postgres.sql.known && !postgres.sql.value.inRecovery;
  if (isPrimary || settings.standbyCluster) return undefined;
  if (postgres.noRoomToPromote) return 'disk-full';
  if (diskPendingMs(postgres, now) >= hungAfterMs(settings)) return 'disk-hangs';
  if (postgres.brokenLogins) return 'logins-fail';
  const fails = failedPromotion(memory) !== null || whyPromotionHangs(local) !== null;
  return fails ? 'promotion-failed' : undefined;
}

/** Null: no promotion hangs. Replay counts as progress (rule S11), and `pre_promote` has its own timeout. */
export function whyPromotionHangs({ job: latest, memory, settings, now }: Local): string | null {
  const job = unfinished(latest);
  if (job?.kind !== 'promote' || job.stage === 'beginning') return null;
  const idleMs = now - (job.heardAt ?? job.startedAt);
  if (idleMs < hungAfterMs(settings) * failedElectionsFactor(memory)) return null;
  return `the promotion has made no progress for ${Math.round(idleMs / 1000)} s`;
}
