/** A job is in progress on the local PostgreSQL (rule S9). */

import { promotionPending } from '../leader/pending-promotion.ts';
import type { Decision } from '../model/model.ts';
import { slotName } from '../model/names.ts';
import {
  decision,
  jobName,
  memberNamed,
  type Rule,
  runningJob,
  type Situation,
} from '../situation.ts';
import { inProgress } from './job-progress.ts';

/** A promotion that hangs wakes nobody, ms. */
const PROMOTION_CHECK_MS = 1000;

export const busy: readonly Rule[] = [
  lostLeadership,
  sourceGone,
  upstreamGone,
  ({ observation }) => {
    const job = runningJob(observation);
    if (job === null) return null;
    const wakeInMs = job.kind === 'promote' ? PROMOTION_CHECK_MS : observation.settings.loopWaitMs;
    return decision(observation, 'busy.wait', inProgress(jobName(job), job.phase), [], wakeInMs);
  },
];

/** A start as primary, or a promotion, must not outlive the authority for it. The fence covers the rest. */
function lostLeadership({ observation, otherLeader }: Situation): Decision | null {
  const job = runningJob(observation);
  const pending = promotionPending(observation.postgres, observation.memory.promotionAsked);
  if (job?.kind === 'promote' && otherLeader !== null && pending)
    return decision(
      observation,
      'busy.lost-leadership',
      `killing PostgreSQL: ${otherLeader.name} acquired the leader key during the promotion`,
      [{ do: 'killEverything' }, { do: 'markStandby' }],
      100,
    );
  if (job?.role !== 'primary' || otherLeader === null) return null;
  return decision(
    observation,
    'busy.lost-leadership',
    `cancelling the start as a primary: ${otherLeader.name} acquired the leader key`,
    [{ do: 'cancelJob' }],
    100,
  );
}

/** A start that is nearly there is not cut for a new leader, ms. */
const STARTING_MS = 10_000;

/** A standby that is not consistent yet waits for WAL that only its upstream could send. */
function upstreamGone(s: Situation): Decision | null {
  const { observation, otherLeader } = s;
  const job = runningJob(observation);
  if (job?.kind !== 'start' || otherLeader === null) return null;
  // A backup that was restored without a leader may need WAL that is not in the archive.
  const { clonesWithoutLeader, tags, paused } = observation.settings;
  const restored = clonesWithoutLeader && !tags.nostream && !paused && job.role === 'standby';
  if (!restored && job.upstream === undefined) return null;
  const upstream = job.upstream ?? 'no upstream';
  if (upstream === otherLeader.name) return null;
  if (upstream === observation.settings.tags.replicatefrom && !isGone(s, upstream, job.startedAt))
    return null;
  if (observation.now - job.startedAt < STARTING_MS) return null;
  return decision(
    observation,
    'busy.upstream-gone',
    `cancelling the start as a standby of ${upstream} to follow the leader ${otherLeader.name}`,
    [{ do: 'cancelJob' }],
    100,
  );
}

/**
 * A clone or rewind from a member that is gone cannot finish. After an outage of
 * the store members' keys are gone for a moment, and hours of copying are not thrown away for that: a source
 * that goes on sending is there. One whose machine has lost its power would never end the connection. A copy that
 * is only written to the disk needs nobody any more, nor may a program of the operator, which restores a backup.
 */
function sourceGone(s: Situation): Decision | null {
  const { observation } = s;
  const job = runningJob(observation);
  if (job?.source === undefined || job.stage !== 'reading-source') return null;
  // A server of the remote cluster never has a member key.
  if (
    observation.settings.standbyCluster &&
    observation.memory.memberSlots[slotName(job.source)] === undefined
  )
    return null;
  if (!isGone(s, job.source, Math.max(job.startedAt, job.heardAt ?? 0))) return null;
  return decision(
    observation,
    'busy.source-gone',
    `${job.source} has left the cluster and sends no data; cancelling the ${job.kind === 'rewind' ? 'rewind' : 'clone'} from it`,
    [{ do: 'cancelJob' }],
    100,
  );
}

/** No member of this name for a ttl, in which nothing else was heard of it either. */
function isGone({ observation, cluster }: Situation, name: string, heardAt: number): boolean {
  if (memberNamed(cluster, name) !== null) return false;
  const lastSeen = observation.memory.memberSlots[slotName(name)] ?? 0;
  return observation.now - Math.max(lastSeen, heardAt) > observation.settings.ttlMs;
}
