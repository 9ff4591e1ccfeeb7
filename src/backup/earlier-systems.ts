/**
 * Restores across a major upgrade. Each `stanza-upgrade` starts a new database in the stanza, with its own
 * backups and WAL archive, and no recovery leads from one to the next.
 */
import { directoryOf, listSegments } from './archive-listing.ts';
import type { Catalog, Database } from './catalog.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { isoSeconds } from './survey.ts';
import { consistentAt, endsBefore, type Target, targetText } from './target.ts';
import type { Task } from './task.ts';

/**
 * Chooses the database that has the named backup, or else the newest one with a backup before the target. The target
 * `end` always means the current database, unless a backup is named.
 * @throws Error there is no such backup
 */
export function chooseDatabase(
  catalog: Catalog,
  stanza: string,
  target: Target,
  label: string | undefined,
): Database {
  const all = [...catalog.earlier, catalog].filter(({ backups }) => backups.length > 0);
  const chosen =
    label === undefined
      ? (all.findLast(({ backups }) => backups.some((one) => endsBefore(one, target))) ?? all[0])
      : all.find(({ backups }) => backups.some((one) => one.label === label));
  if (chosen === undefined) throw new Error(`stanza ${stanza} has no backup ${label ?? 'yet'}`);
  if (label === undefined && target.kind === 'end' && chosen !== catalog)
    throw new Error(
      `stanza ${stanza} has no backup since its change to PostgreSQL ${catalog.version}; for the data from before that, use --backup ${chosen.backups.at(-1)?.label}`,
    );
  return chosen;
}

/** @throws Error the target time is later than the end of this earlier database's archive */
export async function requireBeforeEnd(
  task: Task,
  tool: PgBackRest,
  { archive, backups, version }: Database,
  target: Target,
): Promise<void> {
  if (target.kind !== 'time' || archive === null) return;
  const last = await listSegments(task, tool, archive.id, directoryOf(archive.lastSegment));
  // The listing rounds times down to a second.
  const archivedAt = (last.get(archive.lastSegment)?.at ?? 0) + 1000;
  const end = Math.max(archivedAt, ...backups.map(consistentAt));
  if (target.epochMs > end)
    throw new Error(
      `${targetText(target)} is after the end of the archive of PostgreSQL ${version}, ${isoSeconds(end)}, and no later backup leads to it; to restore all of that archive, use --end --backup ${backups.at(-1)?.label}`,
    );
}
