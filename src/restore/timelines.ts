/** The timeline of the new data, and its history files (rule S6). */
import { join } from 'node:path';
import { writeHistory } from '../backup/restored-history.ts';
import { exists } from '../base/files.ts';
import type { ClusterView } from '../core/model/model.ts';
import { nextTimeline } from '../core/timeline/reservations.ts';
import { historyName, missingHistory } from '../postgres/wal/history.ts';

/** The number is reserved only with the switch. Until then, failovers can use this many below it. */
const SPARE_TIMELINES = 10;

/** @param archived the newest timeline in the archive */
export function chooseTimeline(view: ClusterView, archived: number): number {
  return nextTimeline(view, archived) + SPARE_TIMELINES;
}

export function isFree(view: ClusterView, timeline: number): boolean {
  return nextTimeline(view, 0) <= timeline;
}

/**
 * Makes a recovery along timeline `from` end with a promotion to `to`. PostgreSQL chooses the first timeline that has
 * no history file, so this writes stubs for those in between. No standby ever follows them.
 */
export async function skipTimelines(folder: string, from: number, to: number): Promise<void> {
  const origin = [{ timeline: 1, switchLsn: 0, reason: '' }];
  for (let number = from + 1; number < to; number++)
    if (!(await exists(join(folder, 'pg_wal', historyName(number)))))
      await writeHistory(folder, number, missingHistory(origin, number));
}
