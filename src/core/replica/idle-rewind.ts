/** A pg_rewind that has ended well, and left data as they were that cannot follow the leader. */
import type { Member, Observation } from '../model/model.ts';

/**
 * Before version 16 pg_rewind goes by the last checkpoints: a standby that has come to a later timeline than its leader, and
 * to no checkpoint there, is "on the same timeline". Started, it would be stopped and rewound for ever. Nor is it copied
 * anew: it may be the last to have what a later leader acknowledged (rule S7; simulator, syI-265). Null: it was no such rewind.
 */
export function idleRewind(
  { job, postgres: { control } }: Observation,
  leader: Member,
): string | null {
  if (job?.kind !== 'rewind' || job.outcome?.ok !== true || !control.known) return null;
  const { state, timeline, minRecoveryEndTimeline: reached } = control.value;
  // Data that were rewound are "in archive recovery".
  if (state !== 'shut down in recovery' || reached <= timeline) return null;
  if (leader.role !== 'primary' || leader.timeline !== timeline) return null;
  return `pg_rewind found nothing to do, though these data are on timeline ${reached} and ${leader.name} is on ${timeline}; they may hold writes that it lacks: pause the cluster before its leader changes, save those, then reinitialize this member`;
}
