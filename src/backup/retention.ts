/** Which backups retention removes. Pure. */
import type { ClusterView } from '../core/model/cluster.ts';
import { restoreLine } from '../core/model/restore.ts';
import { isOpen } from '../core/model/upgrade.ts';

export const DEFAULT_RETENTION = 2;
const DAY_MS = 86_400_000;
/** A pause between two backups is doubted from this multiple of the usual one. */
const DOUBTED_PAUSE = 3;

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
  /** The schedule's time between two backups, if it has one. */
  readonly intervalMs?: number;
}

export const isFull = ({ label }: StoredBackup): boolean => label.endsWith('F');

/**
 * The full backups to remove, each with the backups that depend on it. Damaged backups are counted
 * separately, so that they never displace a clean one.
 * @param backups oldest first
 */
export function expiredSets(
  backups: readonly StoredBackup[],
  { limit, inDays, intervalMs = 0 }: Retention,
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
  const ages = agesOf(backups, intervalMs, now);
  // Recovery to the start of the period needs one backup from before it.
  const isRecent = (one: StoredBackup): boolean => (ages.get(one) ?? 0) <= amount * DAY_MS;
  const count = inDays ? clean.filter(isRecent).length + 1 : amount;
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
 * The least age of each backup, as the sum of the pauses that followed it. A clock that jumps ahead looks like one long
 * pause, and would make all real backups seem old. So a pause that is far longer than usual counts for nothing, and so does
 * one in which the clock went back. After a real gap in the backups, the earlier ones are merely kept for longer.
 */
function agesOf(
  backups: readonly StoredBackup[],
  intervalMs: number,
  now: number,
): Map<StoredBackup, number> {
  const pauses = backups.map(({ at }, index) => (backups[index + 1]?.at ?? now) - at);
  const between = pauses
    .slice(0, -1)
    .filter((ms) => ms > 0)
    .sort((a, b) => a - b);
  const usualMs = Math.max(intervalMs, between[Math.floor((between.length - 1) / 2)] ?? 0);
  const ages = new Map<StoredBackup, number>();
  let ageMs = 0;
  for (const backup of backups.toReversed()) {
    const pauseMs = pauses.pop() ?? 0;
    if (pauseMs > 0 && pauseMs <= DOUBTED_PAUSE * usualMs) ageMs += pauseMs;
    ages.set(backup, ageMs);
  }
  return ages;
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
