/**
 * Timeline histories. Ancestry is decided by switch points, never by timeline numbers (rule S6; field D44, D46).
 */
import { formatLsn } from './lsn.ts';

/** One ancestor: the timeline, the position where its successor left it (bytes), and why. */
export interface HistoryEntry {
  readonly timeline: number;
  readonly switchLsn: number;
  readonly reason: string;
  /** ISO 8601 with a zone. Only `/history` has it, and only where the time is known. */
  readonly at?: string;
  /** The leader of the following timeline. Only `/history` has it. */
  readonly leader?: string;
}

/** Where a member's WAL ends. */
export interface Position {
  readonly timeline: number;
  /** Bytes. */
  readonly lsn: number;
}

/** Orders candidates in the leader race by timeline, then by LSN. It does not imply ancestry. */
export function isAhead(theirs: Position, ours: Position): boolean {
  return theirs.timeline === ours.timeline
    ? theirs.lsn > ours.lsn
    : theirs.timeline > ours.timeline;
}

/**
 * The last position that `timeline` shares with the server whose history is given: the switch
 * point when it is an ancestor, Infinity when it is the server's own timeline, null when it is no
 * ancestor at all (field D46: a missing line is divergence, never agreement).
 */
export function sharedUntil(
  timeline: number,
  server: { readonly timeline: number; readonly history: readonly HistoryEntry[] },
): number | null {
  if (timeline === server.timeline) return Number.POSITIVE_INFINITY;
  return server.history.find((entry) => entry.timeline === timeline)?.switchLsn ?? null;
}

/** The cluster's timeline according to its history; null if the history is unknown. */
export function clusterTimeline(history: readonly HistoryEntry[] | null): number | null {
  if (history === null) return null;
  const last = history.at(-1);
  return last === undefined ? 1 : last.timeline + 1;
}

/**
 * Builds `/history` from the leader's own history file. Rows that are already recorded keep their time and leader, and
 * the newest row gets those of `newest`.
 */
export function recordedHistory(
  recorded: readonly HistoryEntry[],
  own: readonly HistoryEntry[],
  newest: { readonly at: string | null; readonly leader: string | null },
  maximum: number,
): readonly HistoryEntry[] {
  const rows = own.map((entry, index) => {
    const known = recorded.find(
      (row) => row.timeline === entry.timeline && row.switchLsn === entry.switchLsn,
    );
    if (known?.at !== undefined) return known;
    if (index !== own.length - 1 || newest.at === null) return known ?? entry;
    return {
      ...entry,
      at: newest.at,
      ...(newest.leader === null ? {} : { leader: newest.leader }),
    };
  });
  return maximum > 0 ? rows.slice(-maximum) : rows;
}

export function formatPosition({ lsn, timeline }: Position): string {
  return `${formatLsn(lsn)} on timeline ${timeline}`;
}
