/** The dry run of a switchover: `GET /api/db/switchover/plan?candidate=NAME`. */
import { z } from 'zod';

export const switchoverPlan = () =>
  z.object({
    possible: z.boolean(),
    leader: z.string().nullable(),
    candidate: z.string().nullable().describe('The member that would be promoted.'),
    reason: z.string().describe('What would happen, or why the switchover would be refused.'),
    warnings: z
      .array(z.string())
      .optional()
      .describe('Software that a candidate lacks, and the unlogged tables.'),
    members: z.array(
      z.object({
        name: z.string(),
        eligible: z.boolean(),
        reason: z.string().nullable(),
        lagBytes: z.number().nullable(),
      }),
    ),
  });

export type SwitchoverPlan = z.infer<ReturnType<typeof switchoverPlan>>;
