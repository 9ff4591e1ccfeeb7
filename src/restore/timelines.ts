/** The timeline of the new data, and its history files (rule S6). */
import { join } from 'node:path';
import { exists, fileMode, writeAtomically } from '../base/files.ts';
import type { HistoryEntry } from '../core/model/history.ts';
import type { ClusterView } from '../core/model/model.ts';
import { nextTimeline } from '../core/timeline/reservations.ts';
import {
  formatHistory,
  historyName,
  missingHistory,
  readHistory,
} from '../postgres/wal/history.ts';

/** The number is reserved only with the switch. Until then, failovers can use this many below it. */
const SPARE_TIMELINES = 10;

/** @param archived the newest timeline in the archive */
export function chooseTimeline(view: ClusterView, archived: number): number {
  return nextTimeline(view, archived) + SPARE_TIMELINES;
}

export function isFree(view: ClusterView, timeline: number): boolean {
  return nextTimeline(view, 0) <= timeline;
}

async function writeHistory(folder: string, timeline: number, text: string): Promise<void> {
  const path = join(folder, 'pg_wal', historyName(timeline));
  await writeAtomically(path, text, await fileMode(folder));
}

/** Makes a recovery along timeline `from` end with a promotion to `to`. No standby follows these stubs. */
export async function skipTimelines(folder: string, from: number, to: number): Promise<void> {
  const origin = [{ timeline: 1, switchLsn: 0, reason: '' }];
  for (let number = from + 1; number < to; number++)
    if (!(await exists(join(folder, 'pg_wal', historyName(number)))))
      await writeHistory(folder, number, missingHistory(origin, number));
}

/**
 * PostgreSQL names the recovery's target timeline as the parent, also if recovery stopped before that timeline began,
 * as it does for a target before a failover. Abandoned WAL and backups would then count as ancestors.
 */
export function withTrueParent(entries: readonly HistoryEntry[]): readonly HistoryEntry[] {
  const fork = entries.at(-1);
  const parent = entries.find(({ switchLsn }) => switchLsn >= (fork?.switchLsn ?? 0));
  if (fork === undefined || parent === undefined) return entries;
  return [...entries.slice(0, entries.indexOf(parent)), { ...fork, timeline: parent.timeline }];
}

/** Only before the file is archived. */
export async function editHistory(
  folder: string,
  timeline: number,
  edit: (entries: readonly HistoryEntry[]) => readonly HistoryEntry[],
): Promise<void> {
  const { entries } = await readHistory(join(folder, 'pg_wal'), timeline);
  await writeHistory(folder, timeline, formatHistory(edit(entries)));
}
