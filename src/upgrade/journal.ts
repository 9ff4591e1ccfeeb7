/** `upgrade.json` in the state directory: how far this member has come, so that a crash is safe at any point (rule S8). */
import { z } from 'zod';

const release = z.object({ version: z.int(), system: z.string(), binDir: z.string() });

export const journalSchema = z.object({
  /** Of the upgrade. A rollback has the same id. */
  id: z.string(),
  /** See the table of states in member-step.ts. */
  step: z.enum(['converting', 'switching', 'waiting', 'keeping', 'done']),
  /** The real path of the data directory. */
  dataDir: z.string(),
  former: release,
  target: release,
  /** This member has the target's data, and is not cloned. */
  isSource: z.boolean(),
  /** pg_upgrade made them, and has linked the former data into them. */
  converted: z.boolean().optional(),
  /** The source has files for the standbys that link, or this standby is one of them. */
  links: z.boolean().optional(),
  /** The symbolic links of the former data directory. */
  layout: z.record(z.string(), z.string()),
});

export type Journal = z.infer<typeof journalSchema>;
