/** The periods to which a restore is possible, given the backups and the archived segments. Pure. */
import { sharedUntil } from '../core/model/history.ts';
import { segmentName } from '../postgres/wal/wal-math.ts';
import type { Segments } from './archive-listing.ts';
import { type Backup, isClean, type Lineage } from './catalog.ts';
import { archiveEnd, segmentAt } from './target.ts';

/** The default first, then 1 MB to 1 GB. */
const SEGMENT_SIZES = [24, 20, 21, 22, 23, 25, 26, 27, 28, 29, 30].map((bits) => 2 ** bits);

export interface Archive {
  /** Oldest first. */
  readonly backups: readonly Backup[];
  readonly lineage: Lineage;
  readonly segments: Segments;
  /** `repo1-retention-archive` is set, so the WAL between older backups is deleted on purpose. */
  readonly expiresWal: boolean;
  /**
   * A segment that was written after this time may have arrived before earlier ones, as happens with `archive-async`.
   */
  readonly settledAt: number;
}

export interface Point {
  /** Epoch ms. */
  readonly at: number;
  readonly lsn: number;
}

export interface Window {
  /** The end of its oldest clean backup. */
  readonly from: Point;
  /** The end of its last segment, and when that was archived. */
  readonly to: Point;
}

export interface Gap {
  readonly first: string;
  readonly last: string;
  /** The first file exists, but cannot be read. */
  readonly isDamaged: boolean;
}

export interface Coverage {
  /** Oldest first. */
  readonly windows: readonly Window[];
  readonly gaps: readonly Gap[];
  /** By label, how far a backup's WAL is continuous. Absent: the backup cannot become consistent. */
  readonly reach: ReadonlyMap<string, Point>;
  /** The last window ends where the archive ends. */
  readonly isComplete: boolean;
}

/** Consecutive segments that are all usable, or all not. */
interface Run {
  readonly start: number;
  end: number;
  readonly isUsable: boolean;
}

/** False for a backup that ended in WAL which a failover discarded. */
export const isInHistory = (
  { timeline, stopLsn }: Backup,
  lineage: Pick<Lineage, 'timeline' | 'history'>,
): boolean => stopLsn <= (sharedUntil(timeline, lineage) ?? 0);

export function coverageOf(archive: Archive): Coverage {
  const { lineage, segments } = archive;
  const backups = archive.backups.filter((backup) => isInHistory(backup, lineage));
  if (backups.length === 0) return { windows: [], gaps: [], reach: new Map(), isComplete: false };
  const size = segmentSizeOf(backups);
  const nameAt = (lsn: number): string => segmentAt(lineage, lsn, size);
  const runs = runsOf(archive, Math.min(...backups.map(({ startLsn }) => startLsn)), size);
  const windows: Window[] = [];
  const gaps: Gap[] = [];
  const reach = new Map<string, Point>();
  for (const { start, end, isUsable } of runs) {
    const [first, last] = [nameAt(start), nameAt(end - size)];
    if (!isUsable) {
      // Retention has removed these files on purpose if they are exactly those between two backups.
      const isExpired =
        archive.expiresWal &&
        backups.some(({ lastSegment }) => lastSegment === nameAt(start - size)) &&
        backups.some(({ firstSegment }) => firstSegment === nameAt(end));
      if (segments.has(first) || !isExpired)
        gaps.push({ first, last, isDamaged: segments.has(first) });
      continue;
    }
    const inside = backups.filter(({ startLsn, stopLsn }) => startLsn >= start && stopLsn <= end);
    // pgBackRest rounds the end of a backup down to a second.
    const ends = inside.map(({ at }) => at + 1000);
    const to = { lsn: end, at: Math.max(segments.get(last)?.at ?? 0, ...ends) };
    for (const { label } of inside) reach.set(label, to);
    const oldest = inside.find(isClean);
    if (oldest) windows.push({ from: { at: oldest.at + 1000, lsn: oldest.stopLsn }, to });
  }
  const isComplete = windows.length > 0 && windows.at(-1)?.to.lsn === runs.at(-1)?.end;
  return { windows, gaps, reach, isComplete };
}

function runsOf(archive: Archive, fromLsn: number, size: number): Run[] {
  const { backups, lineage, segments, settledAt } = archive;
  const damaged = new Set(backups.flatMap(({ damagedWal }) => damagedWal));
  // A backup's own WAL is needed even if the archive has lost its last files.
  const needed = backups.filter((one) => isInHistory(one, lineage)).map(({ stopLsn }) => stopLsn);
  const end = Math.max(archiveEnd(lineage, size), ...needed);
  const runs: Run[] = [];
  for (let start = fromLsn - (fromLsn % size); start < end; start += size) {
    const name = segmentAt(lineage, start, size);
    const segment = segments.get(name);
    const isUsable = segment?.isUsable === true && !damaged.has(name);
    const run = runs.at(-1);
    if (run?.isUsable === isUsable) {
      run.end += size;
      continue;
    }
    // A recent segment after a gap may only have overtaken the missing ones. Unless a backup needs those, the
    // archive counts as ending before the gap.
    if (run && isUsable && segment.at > settledAt && run.start >= Math.max(...needed))
      return runs.slice(0, -1);
    runs.push({ start, end: start + size, isUsable });
  }
  return runs;
}

/** The repository does not record the size, but it follows from a position and the name of its file. */
export function segmentSizeOf(backups: readonly Backup[]): number {
  const size = SEGMENT_SIZES.find((one) =>
    backups.every(
      ({ timeline, startLsn, firstSegment }) =>
        segmentName(timeline, startLsn, one) === firstSegment,
    ),
  );
  if (size === undefined) throw new Error('the backups differ in their WAL segment size');
  return size;
}

export function gapText({ first, last, isDamaged }: Gap): string {
  if (isDamaged)
    return `WAL file ${first} in the archive is damaged${first === last ? '' : `, and those up to ${last} are damaged or missing`}`;
  return `the archive lacks WAL file ${first}${first === last ? '' : ` and those up to ${last}`}`;
}
