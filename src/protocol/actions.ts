/** Restarts, reinitializations, changes of the leader and pauses, and how they ended. */
import { z } from 'zod';
import type { Parsed } from './parsed.ts';

export const action = () =>
  z.object({
    /** `leader`: a switchover or a manual failover. `pause`: a pause or a resume. */
    kind: z.enum(['restart', 'reinitialize', 'leader', 'pause']),
    /** The member that is restarted or reinitialized. Null: the action concerns the cluster. */
    member: z.string().nullable(),
    /** The member whose daemon follows the action to its end. */
    reportedBy: z.string(),
    startedAt: z.string(),
    /** Null while it runs. */
    endedAt: z.string().nullable(),
    /** `unknown`: it was neither seen to succeed nor to fail. */
    result: z.enum(['running', 'succeeded', 'failed', 'unknown']),
    /** What is happening, or how it ended, in whole sentences. */
    text: z.string(),
  });

export type Action = Parsed<typeof action>;
export type ActionResult = Pick<Action, 'result' | 'text'>;
