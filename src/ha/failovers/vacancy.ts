/** Derives the kind, cause and phases of a change of the primary from a member's observations. Pure. */

import { reportedHandover } from '../../core/dcs-reset/overtaken-read.ts';
import { leaderLoss, takeoverLoss } from '../../core/election/outage.ts';
import { requestedFailover } from '../../core/election/requested-candidate.ts';
import { clusterTimeline } from '../../core/model/history.ts';
import type { ClusterView, Handover, Observation, Step } from '../../core/model/model.ts';
import { memberNamed } from '../../core/situation.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';
import type { LeaderEvents } from '../../store/failovers-key.ts';

export const MAX_CAUSE_LENGTH = 300;

type Phase = FailoverRecord['phases'][number];

/** The time from the end of a primary's leadership until there is a primary again. */
export interface Vacancy {
  readonly kind: 'failover' | 'switchover';
  readonly from: string;
  readonly cause: string;
  /** Who asked for a manual failover to this member. */
  readonly requestedBy?: string | undefined;
  /** The cluster's timeline by `/history` when it began. */
  readonly timeline: number;
  /** When the leader key was freed, monotonic ms. Null: this member was not watching. */
  readonly since: number | null;
  /** The phase that ended at `since`. */
  readonly firstPhase: Phase | null;
  /** A lower bound for the end of the old primary's WAL. */
  readonly oldWal: { readonly lsn: number; readonly isEnd: boolean } | null;
}

export type Promotion = Omit<FailoverRecord, 'bytesLost' | 'bytesLostExact'> &
  Pick<Vacancy, 'oldWal'>;

export interface Witnessed extends LeaderEvents {
  /** The previous HA cycle read etcd and found a leader. */
  readonly wasHeld: boolean;
  /** When an HA cycle last failed to read etcd, monotonic ms. */
  readonly readFailedAt?: number | undefined;
}

/** A winner that fails to promote does not end the vacancy: its time counts towards the election. */
export function trackVacancy(
  before: Vacancy | null,
  observation: Observation,
  events: Witnessed,
): Vacancy | null {
  // A change of the standby leader is no change of the primary.
  if (observation.settings.standbyCluster) return null;
  if (!observation.cluster.known) return before;
  const cluster = observation.cluster.value;
  // A cycle can see the new primary before the promotion job does.
  if (observation.job?.kind === 'promote' && observation.job.outcome === null) return before;
  const timeline = clusterTimeline(cluster.history) ?? 1;
  const open = before !== null && before.timeline >= timeline ? before : null;
  if (cluster.leader === null) {
    const vacancy = open ?? newVacancy(observation, cluster, events, timeline);
    // The request may arrive long after the leader was lost.
    const isNamed = requestedFailover(cluster) === observation.name;
    const requestedBy = isNamed ? cluster.failover?.requestedBy : undefined;
    return vacancy && vacancy.requestedBy !== requestedBy ? { ...vacancy, requestedBy } : vacancy;
  }
  const leader = memberNamed(cluster, cluster.leader.name);
  return leader?.role === 'primary' && leader.state === 'running' ? null : open;
}

/** In a takeover the leader key is never free. Null: `step` is no takeover. */
export function takeoverVacancy(observation: Observation, step: Step | undefined): Vacancy | null {
  const { cluster, unreachable } = observation;
  const loss = takeoverLoss(observation, step);
  if (loss === null || !cluster.known || unreachable === undefined) return null;
  return {
    kind: 'failover',
    from: loss.leader,
    cause: loss.cause.slice(0, MAX_CAUSE_LENGTH),
    timeline: clusterTimeline(cluster.value.history) ?? 1,
    since: unreachable.detectedAt,
    firstPhase: phase('detection', unreachable.detectedAt - unreachable.heardAt),
    oldWal: oldWal(observation, cluster.value, null),
  };
}

function newVacancy(
  observation: Observation,
  cluster: ClusterView,
  { freed, wasHeld, ...times }: Witnessed,
  timeline: number,
): Vacancy | null {
  const { lastLeader, leaderlessSince } = observation.memory;
  const handover = reportedHandover(observation, cluster);
  const loss = leaderLoss(observation, cluster);
  const from = loss?.leader ?? handover?.leader ?? lastLeader?.name;
  if (from === undefined) return null;
  const crashLoop =
    memberNamed(cluster, from)?.tenure?.crashLoop === true && cluster.failover === null;
  const watched = freed !== null && freed.revision > (lastLeader?.modRevision ?? 0);
  const readAt = leaderlessSince ?? observation.now;
  // A read can overtake the watch.
  const since = watched ? Math.min(freed.at, readAt) : wasHeld ? readAt : null;
  const cause = handover?.note
    ? `${from}: ${handover.note.cause}`
    : (loss?.cause ?? `${from} shut down and released the leader key`);
  return {
    kind: loss === null && !crashLoop && !handover?.note?.forFault ? 'switchover' : 'failover',
    from,
    cause: cause.slice(0, MAX_CAUSE_LENGTH),
    timeline,
    since,
    firstPhase:
      handover === null ? leaseExpiry(observation, cluster, since, times) : beforeRelease(handover),
    oldWal: oldWal(observation, cluster, handover),
  };
}

function beforeRelease({ note, floorLsn }: Handover): Phase | null {
  const ms = note?.downMs ?? null;
  return ms === null ? null : phase(floorLsn === null ? 'primary down' : 'shutdown', ms);
}

/**
 * From the leader's last sign of life: its last write of `/status` or its last renewal, whichever is later.
 * etcd reports no renewals, but a lease expires one ttl after the last.
 */
function leaseExpiry(
  { memory: { lastLeader }, settings }: Observation,
  { members }: ClusterView,
  since: number | null,
  { wroteAt, readFailedAt }: Pick<Witnessed, 'wroteAt' | 'readFailedAt'>,
): Phase | null {
  if (since === null || lastLeader === null) return null;
  // The key was deleted, and the lease lives on.
  if (members.some(({ leaseId }) => leaseId === lastLeader.leaseId)) return null;
  const ttlMs = lastLeader.ttlMs ?? settings.ttlMs;
  const renewedAt = since - ttlMs;
  // After an outage etcd expires leases late or extends them, so the last renewal may be much older.
  const recently = renewedAt - ttlMs;
  if (readFailedAt !== undefined && readFailedAt > Math.max(recently, wroteAt ?? recently))
    return null;
  return phase('lease expiry', since - Math.max(renewedAt, wroteAt ?? renewedAt));
}

function oldWal(
  { memory }: Observation,
  { status }: ClusterView,
  handover: Handover | null,
): Vacancy['oldWal'] {
  if (handover !== null && handover.floorLsn !== null)
    return { lsn: handover.floorLsn, isEnd: true };
  // An earlier leader's LSN may lie on an abandoned timeline.
  const earlier =
    (status.modRevision ?? Number.POSITIVE_INFINITY) < (memory.lastLeader?.modRevision ?? 0);
  return status.optime === null || earlier ? null : { lsn: status.optime, isEnd: false };
}

export interface Promoted {
  readonly name: string;
  readonly timeline: number;
  /** Monotonic ms. */
  readonly startedAt: number;
  readonly writableAt: number;
  /** `writableAt` in ISO 8601. */
  readonly at: string;
}

/** Null: the primary is the same member as before. */
export function promotionOf(
  { kind, from, cause, requestedBy, since, firstPhase, oldWal }: Vacancy,
  { name, timeline, startedAt, writableAt, at }: Promoted,
): Promotion | null {
  if (from === name) return null;
  const earlier = since === null ? [] : [firstPhase, phase('election', startedAt - since)];
  const phases = [...earlier, phase('promotion', writableAt - startedAt)].filter(
    (one) => one !== null,
  );
  return {
    timeline,
    kind,
    from,
    to: name,
    cause: withRequester(cause, requestedBy),
    at,
    phases,
    oldWal,
  };
}

/** The requester is part of the cause, so every view shows it and an older leader keeps it in the records. */
export function withRequester(cause: string, requestedBy: string | undefined): string {
  if (requestedBy === undefined) return cause;
  const ending = `; requested by ${requestedBy}`.slice(0, MAX_CAUSE_LENGTH / 2);
  return cause.endsWith(ending) ? cause : cause.slice(0, MAX_CAUSE_LENGTH - ending.length) + ending;
}

function phase(name: string, ms: number): Phase {
  return { name, ms: Math.max(0, Math.round(ms)) };
}
