/**
 * Finds the histories that a restore in place or its rollback has abandoned. The new timeline's history file says when
 * that happened, so the repository alone tells which data the cluster had at any time.
 */
import { listSegments } from './archive-listing.ts';
import { type Backup, type Database, type Lineage, readLineage, timelineOf } from './catalog.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { isInHistory } from './restore-window.ts';
import type { Target } from './target.ts';
import type { Task } from './task.ts';

const SWITCH = /; switched in place at (\S+)$/;

/**
 * Adds the time of a switch to the reason in the last line of the new timeline's history file.
 * @param at ISO 8601
 */
export function withSwitchTime(reason: string, at: string): string {
  return `${reason.replace(SWITCH, '')}; switched in place at ${at}`;
}

/** When the cluster last switched in place, epoch ms. 0: never. */
export function lastSwitchAt(history: Lineage['history']): number {
  const reason = history.findLast((entry) => SWITCH.test(entry.reason))?.reason ?? '';
  return Date.parse(SWITCH.exec(reason)?.[1] ?? '') || 0;
}

export interface History {
  /** The database, with its archive cut off where this history ends. */
  readonly database: Database;
  readonly lineage: Lineage;
  /** When the cluster switched to it, epoch ms. 0: it is the first. */
  readonly since: number;
  /** When it was abandoned, epoch ms. Null: it is the newest. */
  readonly until: number | null;
}

type Choice = Pick<History, 'database' | 'lineage'>;

/** Newest first. The archive is listed only if the caller asks for an abandoned history. */
export async function* historiesOf(
  task: Task,
  tool: PgBackRest,
  newest: Database,
): AsyncGenerator<History> {
  let segments: string[] | undefined;
  let database = newest;
  let until: number | null = null;
  for (;;) {
    const lineage = await readLineage(task, tool, database);
    const index = lineage.history.findLastIndex(({ reason }) => SWITCH.test(reason));
    const since = lastSwitchAt(lineage.history);
    yield { database, lineage, since, until };
    if (since === 0 || newest.archive === null) return;
    const { id } = newest.archive;
    const first = (lineage.history[index + 1] ?? lineage).timeline;
    segments ??= (await listSegments(task, tool, id)).lastSegments();
    const lastSegment = segments.findLast((name) => timelineOf(name) < first);
    if (lastSegment === undefined) return;
    database = { ...newest, archive: { id, lastSegment } };
    until = since;
  }
}

/**
 * Chooses the history to restore. For a target time, that is the one that the cluster had at that time. For any other
 * target it is the newest history, or the newest one that contains the named backup.
 */
export async function chooseHistory(
  task: Task,
  tool: PgBackRest,
  database: Database,
  target: Target,
  label: string | undefined,
): Promise<Choice> {
  const named = database.backups.find((backup) => backup.label === label);
  const fits = ({ since, lineage }: History): boolean =>
    target.kind === 'time'
      ? target.epochMs >= since
      : named === undefined || isInHistory(named, lineage);
  let chosen: Choice | undefined;
  for await (const history of historiesOf(task, tool, database))
    if (fits(history)) {
      chosen = history;
      break;
    }
  // If none fits, retention has removed that history. The newest is used, and choosing its backup then fails with the
  // earliest possible target.
  chosen ??= { database, lineage: await readLineage(task, tool, database) };
  if (named === undefined || isInHistory(named, chosen.lineage)) return chosen;
  return (await historyWith(task, tool, database, named)) ?? chosen;
}

/**
 * Finds the newest history that contains the backup. This is needed when a recovery or a failover has abandoned it,
 * because those record no switch.
 */
async function historyWith(
  task: Task,
  tool: PgBackRest,
  database: Database,
  backup: Backup,
): Promise<Choice | undefined> {
  if (database.archive === null) return undefined;
  const { id } = database.archive;
  const segments = (await listSegments(task, tool, id)).lastSegments();
  const ends = new Map(segments.map((name) => [timelineOf(name), name]));
  for (const [timeline, lastSegment] of [...ends].reverse()) {
    if (timeline < backup.timeline) break;
    const candidate = { ...database, archive: { id, lastSegment } };
    const lineage = await readLineage(task, tool, candidate);
    if (isInHistory(backup, lineage)) return { database: candidate, lineage };
  }
  return undefined;
}
