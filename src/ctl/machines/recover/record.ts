/** recovery.json: a confirmed recovery, with all that its steps need. Once it exists, the lost machines are out. */
import * as z from 'zod';
import { holdSchema } from '../../../machines/recovery/hold.ts';
import { commitSchema } from '../../../machines/recovery/local-wal.ts';
import { noticeSchema, signedSchema } from '../../../machines/recovery/notice.ts';

export const recordSchema = z.object({
  hold: holdSchema,
  notice: noticeSchema,
  /** Those of the new registry. */
  recoveries: z.array(signedSchema),
  /** The keys of the new etcd. */
  values: z.record(z.string(), z.string()),
  /** History files from the archive, by name. */
  histories: z.record(z.string(), z.string()),
  /** The last commit that the plan announced. */
  commit: commitSchema.nullable(),
  replaysArchive: z.boolean(),
  isStandbyCluster: z.boolean(),
  /** No database machine is lost, so no other place has more commits. Absent: unknown. */
  holdsAll: z.boolean().optional(),
  /** The number of finished steps. */
  done: z.int(),
});
export type RecoveryRecord = z.infer<typeof recordSchema>;
