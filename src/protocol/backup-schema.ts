/** The backups' part of the cluster status. backup-status.ts has the types. */
import * as z from 'zod';

export const FAULT_KINDS = [
  'mismatch',
  'unreadable',
  'wal-gap',
  'damaged-backup',
  'damaged-repository',
] as const;

/**
 * Something that limits restores. A mismatch: the repository does not follow this primary. A damaged
 * backup has a member's damaged pages; in a damaged repository, the stored files of a backup have changed.
 */
export const recoveryFault = () =>
  z.object({
    kind: z.enum(FAULT_KINDS),
    text: z.string(),
    /** The damaged backup, the member whose files it copied, and the first damaged ones. */
    backup: z
      .object({ label: z.string(), member: z.string().nullable(), files: z.array(z.string()) })
      .optional(),
  });

/** From the end of a clean backup to the last WAL file that follows it without a gap. */
export const restoreWindow = () =>
  z.object({
    from: z.string(),
    /** When that file was archived. */
    to: z.string(),
    fromLsn: z.string(),
    toLsn: z.string(),
  });

/** To where a restore is possible, as the primary last saw the repository. */
export const recoveryStatus = () =>
  z.object({
    checkedAt: z.string(),
    /** The newest ones, oldest first. */
    windows: z.array(restoreWindow()),
    /** The last window includes the last WAL file that the primary archived. */
    restorable: z.boolean(),
    faults: z.array(recoveryFault()),
  });

/** The backups in the cluster status. Apart from `running`, the fields describe the first repository. */
export const backupStatus = () =>
  repositoryStatus().extend({ second: repositoryStatus().optional() });

/** Times are ISO 8601. */
export const repositoryStatus = () =>
  z.object({
    /** The newest backup in the repository, and when it ended. Null: none is known. */
    last: z.object({ label: z.string(), at: z.string() }).nullable(),
    /** The newest backup that passed a test restore, when it ended, and when it was tested. */
    verified: z.object({ label: z.string(), at: z.string(), verifiedAt: z.string() }).nullable(),
    /** No success for one and a half intervals of the schedule. */
    backupOverdue: z.boolean(),
    verificationOverdue: z.boolean(),
    /** Why the default retention leaves the repository to grow. */
    retentionWarning: z.string().optional(),
    /** Why the last one failed, or why no backup can start. Null: no failure. */
    backupError: z.string().nullable(),
    verificationError: z.string().nullable(),
    /** No backup restores the present data. Absent also in the first minutes of a cluster's first backup. */
    noUsableBackup: z.boolean().optional(),
    /** Absent: the primary has not reported it. */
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
