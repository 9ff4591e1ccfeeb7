/** Derives a job's display texts from its typed fields. No rule reads the texts, but the REST API and the logs show them. */
import type { Job, JobState } from './model.ts';

/** Shown instead of a member's name as the source of a clone. */
export const REPOSITORY = 'the backup repository';

/** Begins the outcome of a restart that was given up before it stopped PostgreSQL, which is no failure of the server. */
export const NOT_RESTARTED = 'PostgreSQL was not restarted';

/** The `phase` of each stage that has a fixed text. */
export const STAGE_TEXT = {
  beginning: 'beginning',
  'before-stop': 'checkpoint while serving',
  stopping: 'stopping',
  'key-released': 'leader key released; waiting for PostgreSQL to exit',
} as const satisfies Partial<Record<JobState['stage'], string>>;

export type JobPurpose = Pick<
  JobState,
  'detail' | 'role' | 'upstream' | 'source' | 'cause' | 'request' | 'door' | 'degradation'
>;

/** The fields of a job's state that stay the same while it runs. */
export function purposeOf(job: Job): JobPurpose {
  switch (job.kind) {
    case 'bootstrap':
      return { detail: '' };
    case 'clone':
    case 'rewind':
    case 'reinitialize':
      return { source: job.from.name, detail: job.from.name };
    case 'start':
      if (job.as === 'primary' || job.upstream === null)
        return { role: job.as, detail: `as ${job.as}`, ...(job.door && { door: true }) };
      return {
        role: job.as,
        upstream: job.upstream.name,
        detail: `as standby of ${job.upstream.name}`,
      };
    case 'restart':
      return { role: job.as, detail: `as ${job.as}` };
    case 'stop':
      if (job.why === undefined) return { detail: job.mode };
      return { cause: job.why, detail: `${job.mode}, ${job.why}` };
    case 'promote':
      return { detail: `to timeline ${job.claim}` };
    case 'handover':
      return {
        detail: `to ${job.candidates.join(', ') || 'nobody'}`,
        ...(job.request !== null && { request: job.request }),
        ...(job.degradation && { degradation: job.degradation }),
      };
  }
}
