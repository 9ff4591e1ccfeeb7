/** Rules that apply while a job is running on the local PostgreSQL (rule S9). */

import { promotionPending } from '../leader/pending-promotion.ts';
import { cancelUnopenedStandby } from '../leader/restart.ts';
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

/** A promotion that hangs triggers no event, so it is polled. So is the switchover of a degraded primary. */
const CHECK_MS = 1000;

export const runningJobRules: readonly Rule[] = [
  lostLeadership,
  sourceGone,
  upstreamGone,
  cancelUnopenedStandby,
  ({ observation }) => {
    const job = runningJob(observation);
    if (job === null) return null;
    const wakeInMs =
      job.kind === 'promote' || job.degradation ? CHECK_MS : observation.settings.loopWaitMs;
    return decision(observation, 'busy.wait', inProgress(jobName(job), job.phase), [], wakeInMs);
  },
];

/** Aborts a promotion or a start as a primary when another member has the leader key. The fence covers other cases. */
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

/** A start gets this long to finish before it is cancelled to follow a new leader. */
const STARTING_MS = 10_000;

/** A standby that is not consistent yet waits for WAL that only its upstream could send. */
function upstreamGone(situation: Situation): Decision | null {
  const { observation, otherLeader } = situation;
  const job = runningJob(observation);
  if (job?.kind !== 'start' || otherLeader === null) return null;
  // A backup that was restored without a leader may need WAL that is not in the archive.
  const { clonesWithoutLeader, tags, paused } = observation.settings;
  const restored = clonesWithoutLeader && !tags.nostream && !paused && job.role === 'standby';
  // So does a standby that has lost WAL below its minimum recovery point. It makes no progress then (rule S14).
  const stalled = observation.now - Math.max(job.startedAt, job.heardAt ?? 0) >= STARTING_MS;
  // Before the leader's promotion, the same start would only be repeated (follow.become-candidate).
  const canFollow = otherLeader.role !== 'replica' && !tags.nostream && !paused;
  const waits = stalled && canFollow && job.role === 'standby';
  if (!restored && !waits && job.upstream === undefined) return null;
  const upstream = job.upstream ?? 'no upstream';
  if (upstream === otherLeader.name) return null;
  if (
    upstream === observation.settings.tags.replicatefrom &&
    !isGone(situation, upstream, job.startedAt)
  )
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
 * Cancels a clone or rewind whose source is gone, since a host that lost power never closes the connection. Member keys
 * vanish briefly after an etcd outage, so a source that still sends data counts as present. A job that only syncs to
 * disk, or runs an operator's restore program, may need no source and is not cancelled.
 */
function sourceGone(situation: Situation): Decision | null {
  const { observation } = situation;
  const job = runningJob(observation);
  if (job?.source === undefined || job.stage !== 'reading-source') return null;
  // A server of the remote cluster never has a member key.
  if (
    observation.settings.standbyCluster &&
    observation.memory.memberSlots[slotName(job.source)] === undefined
  )
    return null;
  if (!isGone(situation, job.source, Math.max(job.startedAt, job.heardAt ?? 0))) return null;
  return decision(
    observation,
    'busy.source-gone',
    `${job.source} has left the cluster and sends no data; cancelling the ${job.kind === 'rewind' ? 'rewind' : 'clone'} from it`,
    [{ do: 'cancelJob' }],
    100,
  );
}

/** Whether the member has had no key, and has sent no data, for one ttl. */
function isGone({ observation, cluster }: Situation, name: string, heardAt: number): boolean {
  if (memberNamed(cluster, name) !== null) return false;
  const lastSeen = observation.memory.memberSlots[slotName(name)] ?? 0;
  return observation.now - Math.max(lastSeen, heardAt) > observation.settings.ttlMs;
}
