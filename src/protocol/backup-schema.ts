import * as z from 'zod';
import type { BackupStatus } from './backup-status.ts';

export const backupStatus = (): z.ZodType<BackupStatus> =>
  z.object({
    last: z.object({ label: z.string(), at: z.string() }).nullable(),
    verified: z.object({ label: z.string(), at: z.string(), verifiedAt: z.string() }).nullable(),
    backupOverdue: z.boolean(),
    verificationOverdue: z.boolean(),
    retentionWarning: z.string().optional(),
    backupError: z.string().nullable(),
    verificationError: z.string().nullable(),
    running: z
      .object({
        kind: z.string(),
        member: z.string(),
        phase: z.string(),
        percent: z.number().nullable(),
      })
      .nullable(),
  });
