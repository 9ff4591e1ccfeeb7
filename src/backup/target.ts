/** Recovery targets, and the backup and WAL segments that lead to one. */

import { messageOf } from '../base/errors.ts';
import { sharedUntil } from '../core/model/history.ts';
import { formatLsn, parseLsn } from '../core/model/lsn.ts';
import type { RecoveryTarget } from '../core/model/restore.ts';
import { segmentName } from '../postgres/wal/wal-math.ts';
import { type Backup, isClean, type Lineage } from './catalog.ts';
import { type Here, hereAndNow, parseTime } from './time-text.ts';

export type Target = RecoveryTarget;

/** Largest first: 1 GB to 1 MB. */
const SEGMENT_SIZES = Array.from({ length: 11 }, (_, index) => 2 ** (30 - index));

export function parseTarget(
  given: {
    readonly time?: string;
    readonly lsn?: string;
    readonly end?: boolean;
  },
  here: Here = hereAndNow(),
): Target {
  const { time, lsn, end } = given;
  if ([time, lsn, end].filter((value) => value !== undefined).length !== 1)
    throw new Error('give exactly one of --time, --lsn and --end');
  if (lsn !== undefined) return { kind: 'lsn', lsn: parseLsn(lsn) };
  if (time === undefined) return { kind: 'end' };
  try {
    return { ...parseTime(time, here), kind: 'time' };
  } catch (error) {
    throw new Error(`--time ${JSON.stringify(time)}: ${messageOf(error)}`);
  }
}

export function targetText(target: Target): string {
  if (target.kind === 'end') return 'the end of the archive';
  if (target.kind === 'lsn') return formatLsn(target.lsn);
  if (target.iso.endsWith('+00:00')) return target.iso;
  return `${target.iso} (${new Date(target.epochMs).toISOString().slice(0, 19).replace('T', ' ')} UTC)`;
}

export function afterArchive(target: Target, detail: string): Error {
  return new Error(
    `${targetText(target)} is after the end of the archive: ${detail}; use --end to restore everything that is archived`,
  );
}

/** pgBackRest rounds the end of a backup down to a second. */
export const consistentAt = ({ at }: Backup): number => at + 1000;

export function endsBefore(backup: Backup, target: Target): boolean {
  if (target.kind === 'time') return consistentAt(backup) <= target.epochMs;
  return target.kind === 'end' || backup.stopLsn <= target.lsn;
}

/**
 * The newest backup that ended before the target, and a damaged one only if there is no other. One
 * that ended in WAL which a failover discarded does not lead to the newest timeline.
 * @throws Error there is none, or the target is certainly after the archive
 */
export function chooseBackup(
  backups: readonly Backup[],
  lineage: Lineage,
  target: Target,
  now: number,
): Backup {
  const usable = backups.filter(
    ({ timeline, stopLsn }) => stopLsn <= (sharedUntil(timeline, lineage) ?? 0),
  );
  const [oldest] = usable;
  const other = backups.findLast((one) => !usable.includes(one) && endsBefore(one, target));
  const hint = other
    ? `; for the history that the cluster has left, use --backup ${other.label}`
    : '';
  if (oldest === undefined)
    throw new Error(
      `no such backup is in the history of timeline ${lineage.timeline}, the newest in the archive${hint}`,
    );
  const earlier = usable.filter((backup) => endsBefore(backup, target));
  const chosen = earlier.findLast(isClean) ?? earlier.at(-1);
  if (chosen === undefined)
    throw new Error(
      `${targetText(target)} is before the oldest backup; the earliest target is ${new Date(consistentAt(oldest)).toISOString()} or ${formatLsn(oldest.stopLsn)}${hint}`,
    );
  if (target.kind === 'time' && target.epochMs > now)
    throw afterArchive(target, 'it is in the future');
  // The segment size is certain only after the files are restored. The largest that fits gives an upper bound.
  const size = SEGMENT_SIZES.find(
    (one) => segmentName(chosen.timeline, chosen.startLsn, one) === chosen.firstSegment,
  );
  if (target.kind === 'lsn' && size !== undefined && target.lsn > archiveEnd(lineage, size))
    throw afterArchive(target, `its last file is ${lineage.lastSegment}`);
  return chosen;
}

export function archiveEnd(
  { lastSegment }: Pick<Lineage, 'lastSegment'>,
  segmentSize: number,
): number {
  const part = (from: number): number => Number.parseInt(lastSegment.slice(from, from + 8), 16);
  return part(8) * 2 ** 32 + (part(16) + 1) * segmentSize;
}

/**
 * Returns the target for PostgreSQL, and the position at which the WAL that it may read ends. PostgreSQL
 * stops at an LSN only when it reads a record there, and at the end of a restore window there is none.
 * An LSN between two segments is therefore reached by replaying all segments before it.
 */
export function replayBounds(
  target: Target,
  lineage: Lineage,
  segmentSize: number,
): { readonly target: Target; readonly endLsn: number } {
  const endLsn = archiveEnd(lineage, segmentSize);
  return target.kind === 'lsn' && target.lsn % segmentSize === 0 && target.lsn <= endLsn
    ? { target: { kind: 'end' }, endLsn: target.lsn }
    : { target, endLsn };
}

/** The file that recovery reads for the segment at `start`. A segment with a switch point belongs to the new timeline. */
export function segmentAt(
  { history, timeline }: Pick<Lineage, 'history' | 'timeline'>,
  start: number,
  size: number,
): string {
  // From the newest, because an earlier release's restore to a time before a failover left switch points out of order.
  const ancestor = history[history.findLastIndex(({ switchLsn }) => switchLsn < start + size) + 1];
  return segmentName(ancestor?.timeline ?? timeline, start, size);
}

/** An LSN is exclusive, so that a value of pg_current_wal_lsn() gives the data of that moment. */
export function targetSettings(target: Target): Readonly<Record<string, string>> {
  if (target.kind === 'end') return {};
  if (target.kind === 'time') return { recovery_target_time: target.iso.replace('T', ' ') };
  return { recovery_target_lsn: formatLsn(target.lsn), recovery_target_inclusive: 'off' };
}
