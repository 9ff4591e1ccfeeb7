/** Makes a stopped former primary a failover candidate again when its successor cannot be promoted. */
import { clusterTimeline } from '../model/history.ts';
import type { Decision, Member } from '../model/model.ts';
import { describePromotionObstacle } from '../model/promotion-obstacle.ts';
import { decision, type Situation } from '../situation.ts';
import { isOurs } from './identity.ts';

const SOON_MS = 250;

/**
 * A former primary normally stays stopped until its WAL can be compared with that of the promoted leader. It starts
 * here as it would without a leader. The leader then releases the key, and the ordinary leader race decides.
 */
export function startAsCandidate(
  { observation, cluster }: Situation,
  leader: Member,
): Decision | null {
  const { postgres, memory, settings } = observation;
  const problem = whyNotPromoted(leader);
  if (problem === null || settings.standbyCluster || !isOurs(postgres, cluster)) return null;
  if (!postgres.walEnd.known || postgres.interrupted !== null || memory.parted !== null)
    return null;
  // A later timeline may hold commits that this member lacks.
  const timelines = [
    clusterTimeline(cluster.history),
    ...cluster.members.map((one) => one.timeline),
  ];
  const { timeline: own } = postgres.walEnd.value;
  if (timelines.some((timeline) => timeline !== null && timeline > own)) return null;
  return decision(
    observation,
    'follow.become-candidate',
    `starting as a standby to become a failover candidate, because the leader ${leader.name} ${problem}`,
    [{ do: 'startJob', job: { kind: 'start', as: 'standby', upstream: null } }],
    SOON_MS,
  );
}

function whyNotPromoted({ role, state, tenure }: Member): string | null {
  if (role !== 'replica') return null;
  if (tenure?.promotionObstacle) return describePromotionObstacle(tenure.promotionObstacle);
  return state === 'start failed' ? 'cannot start PostgreSQL' : null;
}
