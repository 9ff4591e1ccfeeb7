/**
 * Applies retention. pgBackRest's own retention is not used, because it would also count backups that are damaged,
 * abandoned or not Tenure's.
 */
import { shellLine } from '../base/shell.ts';
import type { Config } from '../config/config.ts';
import { type BackupSection, KEEP_ALL } from '../config/schema/backup.ts';
import { parseBoolean } from '../config/schema/values.ts';
import { listSegments } from './archive-listing.ts';
import {
  ANNOTATIONS,
  type Backup,
  listBackups,
  readArchivedHistory,
  requireCatalog,
} from './catalog.ts';
import { otherHistory } from './other-history.ts';
import { optionOf, type PgBackRest, sectionName, sectionOf } from './pgbackrest.ts';
import { isInHistory, segmentSizeOf } from './restore-window.ts';
import {
  DEFAULT_RETENTION,
  expiredSets,
  isFull,
  type Retention,
  type StoredBackup,
} from './retention.ts';
import type { StanzaRecord } from './state.ts';
import type { Task } from './task.ts';

/**
 * Lists all backups of the stanza. Unlike the catalog, the list includes offline backups and those from before a
 * stanza-upgrade.
 */
async function readStored(
  task: Task,
  tool: PgBackRest,
  record: StanzaRecord | undefined,
): Promise<StoredBackup[]> {
  const backups = await listBackups(task, tool);
  const period = record?.unannotated;
  return backups.map(({ label, timestamp, error, annotation }) => {
    const at = timestamp.stop * 1000;
    return {
      label,
      at,
      isOwn:
        annotation?.[ANNOTATIONS.member] !== undefined ||
        (period !== undefined && at >= period.from && at <= period.to),
      isClean: error !== true && annotation?.[ANNOTATIONS.damage] === undefined,
    };
  });
}

/**
 * Finds the backups outside this cluster's history, and any reason to expire nothing. The history is that of the newest
 * backup, which this cluster has just taken. The archive's highest timeline may belong to another cluster.
 */
async function readHistories(task: Task, tool: PgBackRest, scope: string) {
  const catalog = await requireCatalog(task, tool);
  const { backups, archive, earlier } = catalog;
  const newest = backups.at(-1);
  if (newest === undefined || archive === null)
    throw new Error(`stanza ${tool.stanza} lacks the new backup or its WAL`);
  const { timeline } = newest;
  const own = { timeline, history: await readArchivedHistory(task, tool, catalog, timeline) };
  const whyHeld = otherHistory({
    scope,
    own,
    backups: [...earlier, catalog].flatMap((one) => one.backups),
    segments: await listSegments(task, tool, archive.id),
    segmentSize: segmentSizeOf([newest]),
    now: task.clock.wall().getTime(),
  });
  const abandoned = backups.filter((one) => !isInHistory(one, own)).map(({ label }) => label);
  return { backups, abandoned, whyHeld };
}

/**
 * Whether the oldest remaining backup also begins with the lowest WAL file name. pgBackRest removes every file whose
 * name sorts before that backup's first one, even if a later backup on a lower timeline needs it.
 */
function isOldestFirstInArchive(backups: readonly Backup[], expired: readonly string[]): boolean {
  const starts = backups
    .filter(({ label }) => !expired.some((set) => label.startsWith(set)))
    .map(({ firstSegment }) => firstSegment);
  return starts.every((name) => name >= (starts[0] ?? ''));
}

function retentionOf(section: BackupSection): Retention {
  const limit = optionOf(section, 'repo1-retention-full') ?? section.retention;
  return {
    limit: limit === undefined ? undefined : Number(limit),
    inDays: optionOf(section, 'repo1-retention-full-type') === 'time',
    intervalMs: section.schedule.incremental || section.schedule.full,
  };
}

/** If the operator has turned expire-auto off, they run `pgbackrest expire` themselves, and Tenure removes nothing. */
function expires(section: BackupSection): boolean {
  const value = optionOf(section, 'expire-auto');
  return value !== 'n' && parseBoolean(value) !== false;
}

function warningFor(
  { stanza, repo }: PgBackRest,
  backups: readonly StoredBackup[],
  record: StanzaRecord | undefined,
): string | null {
  const foreign = backups.filter(({ isOwn }) => !isOwn);
  if (foreign.length === 0 && !record?.hadWal) return null;
  const what =
    foreign.length > 0
      ? `backups that are not marked as Tenure's (${foreign.length}, from ${foreign[0]?.label} on)`
      : 'WAL from before Tenure used it';
  return `stanza ${stanza} holds ${what}; these files and all archived WAL are kept until you set ${sectionName(repo)}.retention, which then applies to the whole stanza`;
}

/** Why the repository grows without limit. Null: it does not, or the operator chose so. */
export async function retentionWarning(
  task: Task,
  tool: PgBackRest,
  section: BackupSection,
  record: StanzaRecord | undefined,
): Promise<string | null> {
  if (retentionOf(section).limit !== undefined || !expires(section)) return null;
  return warningFor(tool, await readStored(task, tool, record), record);
}

/** Returns the labels of the full backups that it removed. */
export async function expire(
  task: Task,
  tool: PgBackRest,
  config: Config,
  record: StanzaRecord | undefined,
): Promise<string[]> {
  const section = sectionOf(config);
  if (!expires(section)) return [];
  task.progress('applying retention');
  const stored = await readStored(task, tool, record);
  const { backups: current, abandoned, whyHeld } = await readHistories(task, tool, config.scope);
  // An abandoned backup cannot restore the present data, so it counts as a damaged one.
  const backups = stored.map((one) =>
    abandoned.includes(one.label) ? { ...one, isClean: false } : one,
  );
  const retention = retentionOf(section);
  const warning = retention.limit === undefined ? warningFor(tool, backups, record) : null;
  if (warning !== null) task.warn?.(warning);
  const sets = expiredSets(backups, retention, task.clock.wall().getTime());
  if (whyHeld !== null) {
    if (sets[0] !== undefined) task.warn?.(heldText(tool, whyHeld, sets[0]));
    return [];
  }
  const keepsWal = !isOldestFirstInArchive(current, sets);
  const options = {
    'repo1-retention-full-type': 'count',
    'repo1-retention-full': KEEP_ALL,
    // If the newest backup is damaged, the operator's limits on differential backups and WAL are suspended, because
    // pgBackRest would count that backup towards them.
    ...(backups.at(-1)?.isClean === false && {
      'repo1-retention-diff': KEEP_ALL,
      'repo1-retention-archive': KEEP_ALL,
    }),
    ...(keepsWal && { 'repo1-retention-archive': KEEP_ALL }),
  };
  for (const set of sets) await tool.run(task, ['expire'], { ...options, set });
  // This last call removes WAL. With a limit equal to the number of remaining full backups, pgBackRest removes no
  // backup, but only the WAL from before the oldest one.
  const left = backups.filter(isFull).length - sets.length;
  const limit = warning === null && isReached(backups, retention, sets) ? left : KEEP_ALL;
  await tool.run(task, ['expire'], { ...options, 'repo1-retention-full': limit });
  return sets;
}

function heldText(tool: PgBackRest, why: string, set: string): string {
  const options = { set, 'repo1-retention-full': KEEP_ALL, 'repo1-retention-archive': KEEP_ALL };
  const command = shellLine(['pgbackrest', ...tool.arguments(['expire'], options)]);
  return `nothing expires, because ${why}. To give up backup ${set} anyway, run as postgres: ${command}`;
}

/**
 * Whether the stanza has as many backups as the retention asks for. Until then all WAL stays, as it does in pgBackRest.
 */
function isReached(
  backups: readonly StoredBackup[],
  { limit = DEFAULT_RETENTION, inDays }: Retention,
  expired: readonly string[],
): boolean {
  return expired.length > 0 || (!inDays && backups.filter(isFull).length >= limit);
}
