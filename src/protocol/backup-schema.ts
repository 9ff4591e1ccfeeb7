import * as z from 'zod';
import { type BackupStatus, FAULT_KINDS, type RecoveryStatus } from './backup-status.ts';

export const recoveryStatus = (): z.ZodType<RecoveryStatus> =>
  z.object({
    checkedAt: z.string(),
    windows: z.array(
      z.object({ from: z.string(), to: z.string(), fromLsn: z.string(), toLsn: z.string() }),
    ),
    restorable: z.boolean(),
    faults: z.array(
      z.object({
        kind: z.enum(FAULT_KINDS),
        text: z.string(),
        backup: z
          .object({ label: z.string(), member: z.string().nullable(), files: z.array(z.string()) })
          .optional(),
      }),
    ),
  });

export const backupStatus = (): z.ZodType<BackupStatus> =>
  repositoryStatus().extend({ second: repositoryStatus().optional() });

const repositoryStatus = () =>
  z.object({
    last: z.object({ label: z.string(), at: z.string() }).nullable(),
    verified: z.object({ label: z.string(), at: z.string(), verifiedAt: z.string() }).nullable(),
    backupOverdue: z.boolean(),
    verificationOverdue: z.boolean(),
    retentionWarning: z.string().optional(),
    backupError: z.string().nullable(),
    verificationError: z.string().nullable(),
    noUsableBackup: z.boolean().optional(),
    recovery: recoveryStatus().optional(),
    running: z
      .object({
        kind: z.string(),
        member: z.string(),
        phase: z.string(),
        percent: z.number().nullable(),
      })
      .nullable(),
  });
