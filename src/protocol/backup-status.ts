/** The types of the backups' status. backup-schema.ts defines and explains each field. */
import type * as schemas from './backup-schema.ts';
import type { Parsed } from './parsed.ts';

export type RecoveryFault = Parsed<typeof schemas.recoveryFault>;
export type RestoreWindow = Parsed<typeof schemas.restoreWindow>;
export type RecoveryStatus = Parsed<typeof schemas.recoveryStatus>;
export type BackupStatus = Parsed<typeof schemas.backupStatus>;
export type RepositoryStatus = Parsed<typeof schemas.repositoryStatus>;

export function windowText(windows: readonly RestoreWindow[], title = 'Restore window'): string {
  const periods = windows.map(
    ({ from, to, fromLsn, toLsn }) => `${from} to ${to} (${fromLsn} to ${toLsn})`,
  );
  return `${title}: ${periods.join(', and ') || 'none'}.`;
}
