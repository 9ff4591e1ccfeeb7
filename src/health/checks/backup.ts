/** Whether there are backups, and whether those of `tenure.backup` are recent and known to restore. */
import type { Repo } from '../../config/schema/backup.ts';
import {
  type BackupStatus,
  type RecoveryFault,
  type RepositoryStatus,
  windowText,
} from '../../protocol/backup-status.ts';
import { diagnosticsOf, type Facts, leaderOf, type Results, statusOf, step } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { shell } from '../remedies.ts';
import { checkBackupMembers, wantsBackups } from './backup-members.ts';

export const BACKUP_FINDINGS: FindingKinds = {
  'backup.damaged': {},
  'backup.failed': { cluster: true },
  'backup.member-cannot-archive': { endangersFailover: true },
  'backup.none-usable': { cluster: true },
  'backup.not-configured': { cluster: true, followsConfiguration: true, needs: 'primary' },
  'backup.overdue': { cluster: true },
  'backup.repository-mismatch': {},
  'backup.repository-unreadable': { cluster: true },
  'backup.retention-not-set': { cluster: true },
  'backup.verification-failed': { cluster: true },
  'backup.verification-overdue': { cluster: true },
  'backup.wal-gap': { cluster: true },
};

type BackupCommand = (name: string, ...words: string[]) => string;

const TASKS = [
  {
    task: 'backup',
    ids: { failed: 'backup.failed', overdue: 'backup.overdue' },
    name: 'create',
    impact: 'A restore has more WAL to replay, and is impossible without any backup.',
  },
  {
    task: 'verification',
    ids: { failed: 'backup.verification-failed', overdue: 'backup.verification-overdue' },
    name: 'verify',
    impact: 'The newest backup is not known to restore.',
  },
] as const;

const FAULTS = {
  mismatch: {
    id: 'backup.repository-mismatch',
    advice:
      'Make this cluster, and no other, archive into its stanza; see SHOW archive_command on the primary.',
  },
  unreadable: {
    id: 'backup.repository-unreadable',
    advice: 'Repair the repository or its credentials.',
  },
  'wal-gap': { id: 'backup.wal-gap', advice: 'Start a former primary that still has the files.' },
  'damaged-backup': {
    id: 'backup.damaged',
    advice:
      'The member that took it scans its own files, and is repaired if they are damaged. Wait for that.',
  },
  'damaged-repository': { id: 'backup.damaged', advice: "Check the repository's storage." },
} as const satisfies Record<RecoveryFault['kind'], { id: string; advice: string }>;

const AWAIT_RETENTION = step(
  'No new backup is needed. The finding ends when retention has removed the affected backups.',
);

/** The primary looks at least every ten minutes. */
export const STALE_WINDOW_MS = 30 * 60_000;

export const backupOf = ({ status }: Facts): BackupStatus | undefined =>
  status.known ? status.value.backup : undefined;

/** Backups by other means show as WAL archiving. A standby cluster's data is backed up at its primary site. */
export function lacksBackups(facts: Facts): boolean {
  const leader = leaderOf(facts) ?? '';
  const archive = diagnosticsOf(facts, leader)?.archive;
  const archivesNothing = archive?.known === true && archive.value.mode === 'off';
  return archivesNothing && statusOf(facts, leader)?.role === 'primary' && !backupOf(facts);
}

export function backupAges(
  { last, verified, recovery, second }: BackupStatus,
  now: number,
): string {
  const age = (backup: BackupStatus['last']): string => {
    if (backup === null) return 'none';
    const minutes = Math.max(0, Math.floor((now - Date.parse(backup.at)) / 60_000));
    return minutes < 120 ? `${minutes} min old` : `${Math.floor(minutes / 60)} h old`;
  };
  const ages = `Last backup: ${age(last)}. Last verified backup: ${age(verified)}.`;
  const own = recovery ? `${ages} ${windowText(recovery.windows)}` : ages;
  return second ? `Repository 1: ${own}\nRepository 2: ${backupAges(second, now)}` : own;
}

export function* checkBackup(facts: Facts): Results {
  yield* checkBackupMembers(facts);
  if (lacksBackups(facts) && !wantsBackups(facts))
    yield {
      id: 'backup.not-configured',
      // Not an error, because snapshots or dumps may protect the cluster.
      severity: 'warning',
      member: null,
      problem: 'tenure.backup is not set, and the primary archives no WAL.',
      impact: 'Standbys repeat a wrong DELETE or DROP, and there is no earlier state to restore.',
      remedy: [step('Set tenure.backup with tenurectl edit-config; see "Backups" in the manual.')],
    };
  const backup = backupOf(facts);
  if (backup === undefined) return;
  if (backup.second === undefined) return yield* checkRepository(facts, backup, []);
  yield* checkOneOfTwo(facts, 1, backup, backup.second);
  yield* checkOneOfTwo(facts, 2, backup.second, backup);
}

function* checkOneOfTwo(
  facts: Facts,
  repo: Repo,
  own: RepositoryStatus,
  other: RepositoryStatus,
): Results {
  const spare = other.recovery?.restorable
    ? ` Repository ${3 - repo} restores the present data.`
    : '';
  for (const result of checkRepository(facts, own, ['--repo', String(repo)]))
    yield 'id' in result
      ? {
          ...result,
          // The first one's findings keep their identity, and with it their silences.
          ...(repo === 2 && { subject: 'repo2' }),
          problem: `Repository ${repo}: ${result.problem}`,
          impact: `Repository ${repo}: ${result.impact}${spare}`,
        }
      : { ...result, reason: `repository ${repo}: ${result.reason}` };
}

/** @param which the options of `tenurectl backup` that select it */
function* checkRepository(
  facts: Facts,
  backup: RepositoryStatus,
  which: readonly string[],
): Results {
  const command: BackupCommand = (name, ...words) =>
    shell('tenurectl', ...facts.options, 'backup', name, ...which, ...words);
  const section = backup === backupOf(facts) ? 'tenure.backup' : 'tenure.backup.second';
  if (backup.retentionWarning !== undefined)
    yield {
      id: 'backup.retention-not-set',
      severity: 'warning',
      member: null,
      problem: `Retention is not set: ${backup.retentionWarning}.`,
      impact: 'The repository grows without limit.',
      remedy: [step(`Set ${section}.retention with tenurectl edit-config.`)],
    };
  yield* checkRecovery(facts, backup, command);
  yield* checkUsable(facts, backup, command);
  for (const { task, ids, name, impact } of TASKS) {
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
          command(name, '--', facts.scope),
        ),
      ],
    };
  }
}

/** For the causes that no other finding names. */
function* checkUsable(facts: Facts, backup: RepositoryStatus, command: BackupCommand): Results {
  const { noUsableBackup, recovery, last, backupError, running } = backup;
  if (!noUsableBackup || recovery?.faults.length || (last === null && backupError !== null)) return;
  yield {
    id: 'backup.none-usable',
    severity: 'error',
    member: null,
    problem: "The repository has no backup that leads to the primary's data.",
    impact: 'The present data cannot be restored until a new backup has ended.',
    remedy: [
      running?.kind.endsWith('backup')
        ? step(`Wait for the ${running.kind} that is running on ${running.member}.`)
        : step('Take a full backup', command('create', '--type', 'full', '--', facts.scope)),
    ],
  };
}

function* checkRecovery(
  facts: Facts,
  { recovery, last }: RepositoryStatus,
  command: BackupCommand,
): Results {
  if (recovery === undefined) {
    if (last !== null)
      yield { member: null, reason: 'the primary has not reported the restore window' };
    return;
  }
  const { checkedAt, faults, restorable, windows } = recovery;
  if (facts.now - Date.parse(checkedAt) > STALE_WINDOW_MS)
    yield { member: null, reason: `the restore window was last checked at ${checkedAt}` };
  const end = windows.at(-1)?.to;
  const lost = end ? `Nothing after ${end} can be restored.` : 'No backup is known to restore.';
  const list = step('List the backups', command('list'));
  const create = step('Take a full backup', command('create', '--', facts.scope));
  for (const { kind, text, backup } of faults) {
    // A further backup would repair nothing.
    const isPast = restorable && (!backup || backup.label !== last?.label);
    yield {
      id: FAULTS[kind].id,
      severity: isPast ? 'warning' : 'error',
      member: kind === 'damaged-backup' ? (backup?.member ?? null) : null,
      problem: `${text.charAt(0).toUpperCase()}${text.slice(1)}.`,
      impact: restorable
        ? 'The current data can be restored, but not from every backup or to every earlier time.'
        : lost,
      remedy: [
        step(FAULTS[kind].advice),
        isPast ? AWAIT_RETENTION : kind === 'unreadable' ? list : create,
      ],
    };
  }
}
