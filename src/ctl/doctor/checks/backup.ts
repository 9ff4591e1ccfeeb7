/** Whether the backups of `tenure.backup` are recent and known to restore. */
import type { BackupStatus } from '../../../protocol/backup-status.ts';
import { type Facts, type Results, step } from '../facts.ts';
import { shell } from '../remedies.ts';

const TASKS = [
  {
    task: 'backup',
    ids: { failed: 'backup.failed', overdue: 'backup.overdue' },
    command: 'create',
    impact: 'A restore has more WAL to replay, and is impossible without any backup.',
  },
  {
    task: 'verification',
    ids: { failed: 'backup.verification-failed', overdue: 'backup.verification-overdue' },
    command: 'verify',
    impact: 'The newest backup is not known to restore.',
  },
] as const;

export const backupOf = ({ status }: Facts): BackupStatus | undefined =>
  status.known ? status.value.backup : undefined;

export function backupAges({ last, verified }: BackupStatus, now: number): string {
  const age = (backup: BackupStatus['last']): string => {
    if (backup === null) return 'none';
    const minutes = Math.max(0, Math.floor((now - Date.parse(backup.at)) / 60_000));
    return minutes < 120 ? `${minutes} min old` : `${Math.floor(minutes / 60)} h old`;
  };
  return `Last backup: ${age(last)}. Last verified backup: ${age(verified)}.`;
}

export function* checkBackup(facts: Facts): Results {
  const backup = backupOf(facts);
  if (backup === undefined) return;
  if (backup.retentionWarning !== undefined)
    yield {
      id: 'backup.retention-not-set',
      severity: 'warning',
      member: null,
      problem: `Retention is not set: ${backup.retentionWarning}.`,
      impact: 'The repository grows without limit.',
      remedy: [step('Set tenure.backup.retention on every member, and reload.')],
    };
  for (const { task, ids, command, impact } of TASKS) {
    const error = backup[`${task}Error`];
    if (error === null && !backup[`${task}Overdue`]) continue;
    yield {
      id: error === null ? ids.overdue : ids.failed,
      severity: error === null ? 'warning' : 'error',
      member: null,
      problem:
        error === null ? `The scheduled ${task} is overdue.` : `The ${task} failed: ${error}`,
      impact,
      remedy: [
        step(
          error === null ? 'Run it now' : 'Remove the cause and run it again',
          shell('tenurectl', ...facts.options, 'backup', command, '--', facts.scope),
        ),
      ],
    };
  }
}
