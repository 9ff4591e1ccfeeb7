/** The top line: whether the cluster would survive the loss of a machine, and what a restore could bring back. Pure. */
import type { BackupStatus } from '../protocol/backup-status.ts';
import type { ArchiveStatus } from '../protocol/cluster-status.ts';
import type { Finding, HealthSummary } from '../protocol/health.ts';
import { STALE_WINDOW_MS } from './checks/backup.ts';
import { type Facts, leaderOf, statusOf } from './facts.ts';
import { resilienceOf } from './resilience.ts';

type Restore = Pick<HealthSummary, 'restorableUntil' | 'restore'>;

/** @param findings those that are shown with it, silenced or not */
export function summarize(facts: Facts, findings: readonly Finding[]): HealthSummary {
  return { ...resilienceOf(facts, findings), ...restoreOf(facts) };
}

const unknown = (why: string): Restore => ({
  restorableUntil: null,
  restore: `What a restore could bring back is unknown: ${why}.`,
});

const nothing = (why: string): Restore => ({
  restorableUntil: null,
  restore: `Tenure could restore nothing: ${why}.`,
});

function restoreOf(facts: Facts): Restore {
  if (!facts.status.known) return unknown(facts.status.why);
  const { backup } = facts.status.value;
  const leader = statusOf(facts, leaderOf(facts) ?? '');
  const archive = leader?.server?.archive ?? null;
  if (leader?.role === 'standby_leader')
    return unknown('a standby cluster is backed up at its primary site');
  if (facts.otherSite?.known && facts.otherSite.value.role === 'drill')
    return unknown('this site is in a drill, and only the primary site is backed up');
  if (backup !== undefined) {
    const first = fromRepository(backup, archive, facts.now);
    const second = backup.second && fromRepository(backup.second, archive, facts.now);
    const isBetter = (second?.restorableUntil ?? '') > (first.restorableUntil ?? '');
    return second && isBetter && !(backup.recovery?.restorable && first.restorableUntil)
      ? { ...second, restore: `Repository 2: ${second.restore}` }
      : first;
  }
  if (archive === null) return unknown('no primary reports its WAL archiving');
  if (archive.state === 'off') return nothing('no backups are set up');
  const archiving = archive.state === 'failing' ? 'WAL archiving is failing' : 'WAL is archived';
  return unknown(`${archiving}, and Tenure knows of no backups`);
}

function fromRepository(backup: BackupStatus, archive: ArchiveStatus | null, now: number): Restore {
  const { last, recovery, backupError } = backup;
  const [window, fault] = [recovery?.windows.at(-1), recovery?.faults[0]];
  if (fault?.kind === 'unreadable') return unknown('the repository cannot be read');
  if (last === null && window === undefined)
    return backupError === null
      ? nothing('there is no backup yet')
      : unknown('backups fail, and no earlier one is known');
  if (window === undefined && fault === undefined && backup.noUsableBackup)
    return nothing("no backup leads to the primary's data");
  if (recovery === undefined || window === undefined)
    return fault ? nothing(fault.text) : unknown('the primary has not examined the repository yet');
  if (now - Date.parse(recovery.checkedAt) > STALE_WINDOW_MS)
    return unknown(
      `the repository was last examined at ${utc(recovery.checkedAt)}, when it reached ${utc(window.to)}`,
    );
  if (backup.verificationError !== null)
    return unknown(`the repository reaches ${utc(window.to)}, but the last test restore failed`);
  const limit = recovery.restorable
    ? archivingLimit(archive)
    : (fault?.text ?? 'later WAL is missing from the repository');
  const later = limit === null ? '' : `, but nothing later: ${limit}`;
  return {
    restorableUntil: window.to,
    restore: `A restore could bring back the WAL archived until ${utc(window.to)}${later}. ${verification(backup)}`,
  };
}

function archivingLimit(archive: ArchiveStatus | null): string | null {
  return archive === null || archive.state === 'ok' ? null : `WAL archiving is ${archive.state}`;
}

function verification({ last, verified }: BackupStatus): string {
  if (verified === null) return 'No backup has passed a test restore yet.';
  return `${verified.label === last?.label ? 'The newest' : 'An earlier'} backup passed a test restore.`;
}

const utc = (iso: string): string => iso.replace('T', ' ').replace(/(\.\d+)?Z$/, ' UTC');
