/** The text for a running job. */
import { FIRST_PHASE } from '../leader/pending-promotion.ts';

/** Names the phase once the job has reported one. */
export function inProgress(job: string, phase: string = FIRST_PHASE): string {
  return phase === FIRST_PHASE ? `${job} in progress` : `${job} in progress: ${phase}`;
}
