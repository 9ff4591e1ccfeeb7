/** The bodies of `POST /api/db/restore/check`. */
import { z } from 'zod';

export const restoreCheckRequestSchema = () =>
  z.object({
    /** Asks whether this member could restore to it. A primary first archives its current WAL. */
    target: z
      .union(
        [
          z.object({ kind: z.literal('end') }),
          z.object({ kind: z.literal('lsn'), lsn: z.int().nonnegative() }),
          z.object({ kind: z.literal('time'), epochMs: z.number(), iso: z.string() }),
        ],
        'target must be the end, an LSN or a time',
      )
      .optional(),
    backup: z.string('backup must be a label').optional(),
    /** Asks whether this member has the restored copy. */
    copy: z.boolean('copy must be true or false').optional(),
    /** Asks whether this member has kept its data from before the switch to this timeline. */
    keptBefore: z.int('keptBefore must be a timeline').optional(),
  });

export const restoreCheckSchema = () =>
  z.object({
    /** Why the cluster cannot be restored in place with this member in it. */
    problems: z.array(z.string()),
    warnings: z.array(z.string()).optional(),
    /** Why this member cannot provide the requested data. */
    obstacle: z.string().optional(),
    backup: z.object({ label: z.string(), bytes: z.number() }).optional(),
    /** With `copy`: why this standby cannot be rewound to the copy. Null: it can. */
    whyCloned: z.string().nullable().optional(),
    /** Absent: PostgreSQL does not answer. */
    server: z
      .object({
        /** Why this member could not be cloned while it keeps its data. */
        obstacleToKeeping: z.string().nullable(),
        logicalSlots: z.array(z.string()),
        physicalSlots: z.array(z.string()),
        subscriptions: z.array(z.string()),
        /** The application names of its WAL readers that use no slot. */
        readers: z.array(z.string()),
        poolers: z.boolean(),
      })
      .optional(),
  });

export type RestoreCheckRequest = z.infer<ReturnType<typeof restoreCheckRequestSchema>>;
export type RestoreCheck = z.infer<ReturnType<typeof restoreCheckSchema>>;
