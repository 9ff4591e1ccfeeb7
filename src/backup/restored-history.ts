/** Corrects the history file with which a recovery ends. */
import { join } from 'node:path';
import { fileMode, writeAtomically } from '../base/files.ts';
import type { HistoryEntry } from '../core/model/history.ts';
import { formatHistory, historyName, readHistory } from '../postgres/wal/history.ts';

export async function writeHistory(folder: string, timeline: number, text: string): Promise<void> {
  const path = join(folder, 'pg_wal', historyName(timeline));
  await writeAtomically(path, text, await fileMode(folder));
}

/**
 * PostgreSQL names the recovery's target timeline as the parent, also if recovery stopped before that timeline began,
 * as it does for a target before a failover. Abandoned WAL and backups would then count as ancestors.
 */
export function withTrueParent(entries: readonly HistoryEntry[]): readonly HistoryEntry[] {
  const fork = entries.at(-1);
  if (fork === undefined) return entries;
  // The true parent is the first timeline that had not ended before the point at which recovery stopped.
  const index = entries.findLastIndex(({ switchLsn }) => switchLsn < fork.switchLsn) + 1;
  const parent = entries[index] ?? fork;
  return [...entries.slice(0, index), { ...fork, timeline: parent.timeline }];
}

/** Call this only before the history file is archived, because the archive's copy is never replaced. */
export async function editHistory(
  folder: string,
  timeline: number,
  edit: (entries: readonly HistoryEntry[]) => readonly HistoryEntry[],
): Promise<void> {
  const { entries } = await readHistory(join(folder, 'pg_wal'), timeline);
  await writeHistory(folder, timeline, formatHistory(edit(entries)));
}
