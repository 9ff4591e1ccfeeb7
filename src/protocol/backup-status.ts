/** The backups in the cluster status. Times are ISO 8601. */
export interface BackupStatus {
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
  readonly running: {
    readonly kind: string;
    readonly member: string;
    readonly phase: string;
    readonly percent: number | null;
  } | null;
}
