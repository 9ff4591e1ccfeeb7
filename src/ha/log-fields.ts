/** Builds the JSON log's fields for decisions, jobs and the member's position. */

import type { Fields } from '../base/log/log.ts';
import { formatLsn } from '../core/model/lsn.ts';
import type { Decision, JobState } from '../core/model/model.ts';
import { walPosition } from '../core/model/wal-position.ts';
import type { Snapshot } from '../status/status.ts';

/** As last observed; what is unknown is omitted. */
export function positionFields({ name, cluster, postgres, leaderDeadline }: Snapshot): Fields {
  // A promotion ends before the next read of etcd shows the key that was just taken.
  const leader = leaderDeadline !== null ? name : cluster?.leader?.name;
  if (!postgres?.sql.known) return { leader };
  const { timeline } = postgres.sql.value;
  const lsn = walPosition(postgres.sql.value);
  return { leader, timeline: timeline ?? undefined, lsn: lsn ? formatLsn(lsn) : undefined };
}

export function decisionFields({ rule, steps }: Decision, job: JobState | null): Fields {
  const starting = steps.find((step) => step.do === 'startJob')?.job.kind;
  const running = job?.outcome === null ? job.kind : undefined;
  return { event: 'decision.changed', rule, job: starting ?? running };
}

export function jobFields({ kind, startedAt, outcome }: JobState): Fields {
  if (outcome === null) return { job: kind };
  const subject = kind === 'promote' ? 'promotion' : kind === 'handover' ? 'switchover' : 'job';
  return {
    event: `${subject}.${outcome.ok ? 'finished' : 'failed'}`,
    job: kind,
    duration_ms: Math.round(outcome.endedAt - startedAt),
  };
}
