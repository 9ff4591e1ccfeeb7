/** Where the timelines of two servers diverge, and the WAL that one of them has beyond that point. Pure. */
import type { HistoryEntry } from '../../core/model/history.ts';
import { segmentName } from './wal-math.ts';

/** WAL on one timeline. */
export interface Stretch {
  readonly timeline: number;
  readonly from: number;
  readonly to: number;
}

export interface Timelines {
  readonly timeline: number;
  readonly history: readonly Pick<HistoryEntry, 'timeline' | 'switchLsn'>[];
}

export function stretchesOf({ history, timeline }: Timelines, end: number): Stretch[] {
  const switchLsn = Math.max(end, history.at(-1)?.switchLsn ?? 0);
  return [...history, { timeline, switchLsn }].map((entry, index) => ({
    timeline: entry.timeline,
    from: history[index - 1]?.switchLsn ?? 0,
    to: entry.switchLsn,
  }));
}

/** The last LSN of `own`, whose WAL ends at `end`, that is in the history of `other`. */
export function forkOf(own: Timelines, end: number, other: Timelines): number {
  const ours = stretchesOf(own, end);
  const theirs = stretchesOf(other, Number.POSITIVE_INFINITY);
  // A timeline's number counts only if it began at the same point, after the same timelines.
  const differs = ours.findIndex(
    ({ timeline, from }, index) =>
      theirs[index]?.timeline !== timeline || theirs[index].from !== from,
  );
  const last = (differs < 0 ? ours.length : differs) - 1;
  return Math.min(ours[last]?.to ?? 0, theirs[last]?.to ?? 0);
}

export function stretchesAfter(own: Timelines, end: number, fork: number): Stretch[] {
  return stretchesOf(own, end).flatMap((one) =>
    one.to > fork ? { ...one, from: Math.max(one.from, fork) } : [],
  );
}

/** The file for the segment at `start`. A segment with a switch point belongs to the new timeline. */
export function segmentIn(stretches: readonly Stretch[], start: number, size: number): string {
  const timeline = stretches.findLast(({ from }) => from < start + size)?.timeline ?? 0;
  return segmentName(timeline, start, size);
}
