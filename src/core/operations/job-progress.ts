/** The text for a running job. */
import { STAGE_TEXT } from '../model/job-texts.ts';

/** Names the phase once the job has reported one. */
export function inProgress(job: string, phase: string = STAGE_TEXT.beginning): string {
  return phase === STAGE_TEXT.beginning ? `${job} in progress` : `${job} in progress: ${phase}`;
}
