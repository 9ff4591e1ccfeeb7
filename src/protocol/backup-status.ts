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
export interface RecoveryFault {
  readonly kind: (typeof FAULT_KINDS)[number];
  readonly text: string;
  /** The damaged backup, the member whose files it copied, and the first damaged ones. */
  readonly backup?:
    | { readonly label: string; readonly member: string | null; readonly files: readonly string[] }
    | undefined;
}

/** From the end of a clean backup to the last WAL file that follows it without a gap. */
export interface RestoreWindow {
  readonly from: string;
  /** When that file was archived. */
  readonly to: string;
  readonly fromLsn: string;
  readonly toLsn: string;
}

/** To where a restore is possible, as the primary last saw the repository. */
export interface RecoveryStatus {
  readonly checkedAt: string;
  /** The newest ones, oldest first. */
  readonly windows: readonly RestoreWindow[];
  /** The last window includes the last WAL file that the primary archived. */
  readonly restorable: boolean;
  readonly faults: readonly RecoveryFault[];
}

export function windowText(windows: readonly RestoreWindow[], title = 'Restore window'): string {
  const periods = windows.map(
    ({ from, to, fromLsn, toLsn }) => `${from} to ${to} (${fromLsn} to ${toLsn})`,
  );
  return `${title}: ${periods.join(', and ') || 'none'}.`;
}

/** The backups in the cluster status. Apart from `running`, the fields describe the first repository. */
export interface BackupStatus extends RepositoryStatus {
  readonly second?: RepositoryStatus | undefined;
}

/** Times are ISO 8601. */
export interface RepositoryStatus {
  /** The newest backup in the repository, and when it ended. Null: none is known. */
  readonly last: { readonly label: string; readonly at: string } | null;
  /** The newest backup that passed a test restore, when it ended, and when it was tested. */
  readonly verified: {
    readonly label: string;
    readonly at: string;
    readonly verifiedAt: string;
  } | null;
  /** No success for one and a half intervals of the schedule. */
  readonly backupOverdue: boolean;
  readonly verificationOverdue: boolean;
  /** Why the last one failed, or why no backup can start. Null: no failure. */
  readonly backupError: string | null;
  readonly verificationError: string | null;
  /** Why the default retention leaves the repository to grow. */
  readonly retentionWarning?: string | undefined;
  /** No backup restores the present data. Absent also in the first minutes of a cluster's first backup. */
  readonly noUsableBackup?: boolean | undefined;
  /** Absent: the primary has not reported it. */
  readonly recovery?: RecoveryStatus | undefined;
  readonly running: {
    readonly kind: string;
    readonly member: string;
    readonly phase: string;
    readonly percent: number | null;
  } | null;
}
