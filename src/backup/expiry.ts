/** Applies retention. pgBackRest's own would also count backups that are damaged, abandoned or not Tenure's. */
import * as z from 'zod';
import { type BackupSection, KEEP_ALL } from '../config/schema/backup.ts';
import { parseBoolean } from '../config/schema/values.ts';
import { ANNOTATIONS, readLineage, requireCatalog } from './catalog.ts';
import { optionOf, type PgBackRest, sectionName } from './pgbackrest.ts';
import { isInHistory } from './restore-window.ts';
import {
  DEFAULT_RETENTION,
  expiredSets,
  isFull,
  type Retention,
  type StoredBackup,
} from './retention.ts';
import type { StanzaRecord } from './state.ts';
import type { Task } from './task.ts';

const INFO = { timeoutMs: 5 * 60_000, keptBytes: 16 * 1024 ** 2 };

const infoSchema = z.tuple([
  z.object({
    backup: z.array(
      z.object({
        label: z.string(),
        timestamp: z.object({ stop: z.number() }),
        error: z.boolean().nullish(),
        annotation: z.record(z.string(), z.string()).nullish(),
      }),
    ),
  }),
]);

/** Unlike the catalog, this includes offline backups. Those from before a stanza-upgrade count like any other. */
async function readStored(
  task: Task,
  tool: PgBackRest,
  record: StanzaRecord | undefined,
): Promise<StoredBackup[]> {
  const [{ backup }] = infoSchema.parse(
    JSON.parse(await tool.run(task, ['info'], { output: 'json' }, INFO)),
  );
  const period = record?.unannotated;
  return backup.map(({ label, timestamp, error, annotation }) => {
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

/** The backups that cannot restore the newest timeline, such as those of a site that went on after it was replaced. */
async function abandonedLabels(task: Task, tool: PgBackRest): Promise<string[]> {
  const catalog = await requireCatalog(task, tool);
  const lineage = await readLineage(task, tool, catalog);
  return catalog.backups.filter((one) => !isInHistory(one, lineage)).map(({ label }) => label);
}

function retentionOf(section: BackupSection): Retention {
  const limit = optionOf(section, 'repo1-retention-full') ?? section.retention;
  return {
    limit: limit === undefined ? undefined : Number(limit),
    inDays: optionOf(section, 'repo1-retention-full-type') === 'time',
  };
}

/** With expire-auto off, the operator runs `pgbackrest expire` elsewhere. */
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
  section: BackupSection,
  record: StanzaRecord | undefined,
): Promise<string[]> {
  if (!expires(section)) return [];
  task.progress('applying retention');
  const stored = await readStored(task, tool, record);
  const abandoned = await abandonedLabels(task, tool);
  const backups = stored.map((one) =>
    abandoned.includes(one.label) ? { ...one, isClean: false } : one,
  );
  const retention = retentionOf(section);
  const warning = retention.limit === undefined ? warningFor(tool, backups, record) : null;
  if (warning !== null) task.warn?.(warning);
  const options = {
    'repo1-retention-full-type': 'count',
    'repo1-retention-full': KEEP_ALL,
    // The operator's limits on differential backups and WAL would count a damaged backup.
    ...(backups.at(-1)?.isClean === false && {
      'repo1-retention-diff': KEEP_ALL,
      'repo1-retention-archive': KEEP_ALL,
    }),
  };
  const sets = expiredSets(backups, retention, task.clock.wall().getTime());
  for (const set of sets) await tool.run(task, ['expire'], { ...options, set });
  // A limit equal to what is left removes only the WAL from before the oldest backup.
  const left = backups.filter(isFull).length - sets.length;
  const limit = warning === null && isReached(backups, retention, sets) ? left : KEEP_ALL;
  await tool.run(task, ['expire'], { ...options, 'repo1-retention-full': limit });
  return sets;
}

/** As in pgBackRest, a count that has not been reached yet leaves all WAL in place. */
function isReached(
  backups: readonly StoredBackup[],
  { limit = DEFAULT_RETENTION, inDays }: Retention,
  expired: readonly string[],
): boolean {
  return expired.length > 0 || (!inDays && backups.filter(isFull).length >= limit);
}
