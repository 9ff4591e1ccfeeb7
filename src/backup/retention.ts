/** Which backups retention removes. Pure. */
import type { ClusterView } from '../core/model/cluster.ts';
import { restoreLine } from '../core/model/restore.ts';
import { isOpen } from '../core/model/upgrade.ts';

export const DEFAULT_RETENTION = 2;
const DAY_MS = 86_400_000;

export interface StoredBackup {
  /** Starts with the label of its full backup. */
  readonly label: string;
  /** When it ended, epoch ms. */
  readonly at: number;
  /** Tenure took this backup. */
  readonly isOwn: boolean;
  /** No damage is known, and the backup belongs to the cluster's present history. */
  readonly isClean: boolean;
}

export interface Retention {
  /** A number of full backups, or of days. Undefined: the default applies, and only to the backups that Tenure took. */
  readonly limit: number | undefined;
  readonly inDays: boolean;
}

export const isFull = ({ label }: StoredBackup): boolean => label.endsWith('F');

/**
 * The full backups to remove, each with the backups that depend on it. Damaged backups are counted
 * separately, so that they never displace a clean one.
 * @param backups oldest first
 */
export function expiredSets(
  backups: readonly StoredBackup[],
  { limit, inDays }: Retention,
  now: number,
): string[] {
  const setOf = (full: StoredBackup): StoredBackup[] =>
    backups.filter(({ label }) => label.startsWith(full.label));
  // Unless the operator has set a limit, a set that includes another program's backup is never removed.
  const fulls = backups
    .filter(isFull)
    .filter((full) => limit !== undefined || setOf(full).every(({ isOwn }) => isOwn));
  const clean = fulls.filter(({ isClean }) => isClean);
  const amount = limit ?? DEFAULT_RETENTION;
  // Recovery to the start of the period needs one backup from before it.
  const count = inDays ? clean.filter(({ at }) => at >= now - amount * DAY_MS).length + 1 : amount;
  // Once there are enough clean backups, a damaged one that is older than all the kept ones is of no use.
  const oldestKept = clean.at(-count);
  const newer = oldestKept ? fulls.slice(fulls.indexOf(oldestKept)) : fulls;
  const damaged = newer.filter(({ isClean }) => !isClean);
  const kept = [...clean.slice(-count), ...damaged.slice(-count)];
  // The newest clean backup always stays, even if it is a differential one that depends on a damaged full backup.
  const lastClean = backups.findLast(({ isClean }) => isClean);
  return fulls
    .filter((full) => !kept.includes(full) && !lastClean?.label.startsWith(full.label))
    .map(({ label }) => label);
}

/**
 * What has to happen before anything expires, or null. During a restore in place or an upgrade the operator may still
 * go back, and the full backups that follow the switch would displace the last one from before it.
 */
export function suspendedUntil(
  cluster: Pick<ClusterView, 'restore' | 'upgrade'> | null,
): string | null {
  if (cluster === null) return 'this member has read etcd';
  if (restoreLine(cluster.restore) !== null) return 'the restore in place is finished';
  return isOpen(cluster.upgrade) ? 'the upgrade is finished' : null;
}
