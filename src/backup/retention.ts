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
  readonly isOwn: boolean;
  readonly isClean: boolean;
}

export interface Retention {
  /** Full backups, or days. Undefined: the default, which applies only to Tenure's own backups. */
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
  const isEligible = (full: StoredBackup): boolean =>
    limit !== undefined || backups.every((one) => one.isOwn || !one.label.startsWith(full.label));
  const fulls = backups.filter(isFull).filter(isEligible);
  const clean = fulls.filter(({ isClean }) => isClean);
  const amount = limit ?? DEFAULT_RETENTION;
  // Recovery to the start of the period needs one backup from before it.
  const count = inDays ? clean.filter(({ at }) => at >= now - amount * DAY_MS).length + 1 : amount;
  const oldest = clean.at(-count);
  const damaged = fulls.slice(oldest ? fulls.indexOf(oldest) : 0).filter(({ isClean }) => !isClean);
  const kept = [...clean.slice(-count), ...damaged.slice(-count)];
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
