/**
 * What the members know about the WAL archive (rule S12). A standby cannot tell which of its segments the
 * primary has archived, so each member publishes what it knows and merges what the others publish.
 */

/** WAL of one timeline from `from` up to `to`, bytes. Position 0 stands for the timeline's history file. */
export type WalRange = readonly [timeline: number, from: number, to: number];

export interface ArchiveReport {
  readonly systemIdentifier: string;
  /** Sorted and merged. An empty range says that nothing of its timeline is archived yet. */
  readonly archived: readonly WalRange[];
  /** Every timeline number below this one, skipped or not, has a history file in the archive. */
  readonly contiguousBelow: number;
  /** The last timeline on which this member was primary; 0: none. */
  readonly primaryOn: number;
}

/** Keeps the member key small. The oldest timelines are dropped first. */
const MAX_RANGES = 32;

export function mergeRanges(ranges: readonly WalRange[]): readonly WalRange[] {
  const merged: [number, number, number][] = [];
  for (const [timeline, from, to] of ranges.toSorted((a, b) => a[0] - b[0] || a[1] - b[1])) {
    const last = merged.at(-1);
    if (last?.[0] === timeline && from <= last[2]) last[2] = Math.max(last[2], to);
    else merged.push([timeline, from, to]);
  }
  return merged.slice(-MAX_RANGES);
}

export function covers(ranges: readonly WalRange[], [timeline, from, to]: WalRange): boolean {
  return ranges.some((range) => range[0] === timeline && range[1] <= from && to <= range[2]);
}

/** Parses a report from a member key or a state file. Returns null if it is invalid. */
export function archiveReportOf(value: unknown): ArchiveReport | null {
  if (typeof value !== 'object' || value === null) return null;
  const { systemIdentifier, archived, contiguousBelow, primaryOn } = value as Record<
    string,
    unknown
  >;
  if (typeof systemIdentifier !== 'string' || !isCount(contiguousBelow) || !isCount(primaryOn))
    return null;
  if (!Array.isArray(archived) || archived.length > MAX_RANGES || !archived.every(isRange))
    return null;
  return { systemIdentifier, archived, contiguousBelow, primaryOn };
}

function isRange(value: unknown): value is WalRange {
  return Array.isArray(value) && value.length === 3 && value.every(isCount);
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}
