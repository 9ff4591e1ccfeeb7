/** What a stanza holds, according to `pgbackrest info`. */
import * as z from 'zod';
import type { HistoryEntry } from '../core/model/history.ts';
import { parseLsn } from '../core/model/lsn.ts';
import { historyName, parseHistory } from '../postgres/wal/history.ts';
import type { PgBackRest } from './pgbackrest.ts';
import type { Task } from './task.ts';

export const INFO = { timeoutMs: 5 * 60_000, keptBytes: 16 * 1024 ** 2 };
/** Status codes: ok and no valid backups; missing stanza path and missing stanza data. */
const READABLE = [0, 2];
const MISSING = [1, 3];

/** The annotations that Tenure puts on a backup. They stay readable when the cluster is gone. */
export const ANNOTATIONS = {
  member: 'tenure-member',
  cluster: 'tenure-cluster',
  damage: 'tenure-damage',
  damagedWal: 'tenure-damaged-wal',
  verified: 'tenure-verified',
} as const;

export interface Backup {
  readonly label: string;
  readonly type: string;
  /** When it ended, epoch ms, rounded down to a second. */
  readonly at: number;
  readonly timeline: number;
  readonly startLsn: number;
  readonly stopLsn: number;
  readonly firstSegment: string;
  readonly lastSegment: string;
  readonly databaseBytes: number;
  readonly repositoryBytes: number;
  /** The labels of the backups that it builds on. */
  readonly references?: readonly string[];
  /** Whose files were copied. Null: not recorded. */
  readonly member: string | null;
  /** Encoded; see `newestRecord`. */
  readonly record?: string | undefined;
  /** pgBackRest copied pages with invalid checksums, or the backup builds on such a copy. */
  readonly hasPageErrors: boolean;
  /** What the last verification found wrong with its files or pages. */
  readonly damage: string | null;
  /** Archived segments that the last verification could not read. */
  readonly damagedWal: readonly string[];
  /** When a verification last restored it and found no damage, epoch ms. */
  readonly verifiedAt?: number | undefined;
}

export const isClean = ({ hasPageErrors, damage }: Backup): boolean =>
  !hasPageErrors && damage === null;

/** What the stanza holds of one database system, between two runs of `stanza-upgrade`. */
export interface Database {
  /** Rounded, because JSON numbers have 53 bits. */
  readonly systemIdentifier: number;
  readonly version: number;
  /** Oldest first. */
  readonly backups: readonly Backup[];
  /** Null: no WAL has been archived. */
  readonly archive: { readonly id: string; readonly lastSegment: string } | null;
}

/** The stanza's current database. */
export interface Catalog extends Database {
  /** Oldest first. */
  readonly earlier: readonly Database[];
}

const database = z.object({ id: z.number() });
const range = z.object({ start: z.string().nullable(), stop: z.string().nullable() });
const status = z.object({ code: z.number(), message: z.string() });
const infoSchema = z.tuple([
  z.object({
    status,
    repo: z.array(z.object({ status })).default([]),
    db: z.array(database.extend({ 'system-id': z.number(), version: z.string() })),
    archive: z
      .array(z.object({ database, id: z.string(), max: z.string().nullable() }))
      .default([]),
    backup: z.array(
      z.object({
        database,
        label: z.string(),
        type: z.string(),
        reference: z.array(z.string()).nullish(),
        archive: range,
        lsn: range.optional(),
        error: z.boolean().nullish(),
        'error-list': z.array(z.string()).nullish(),
        tablespace: z.array(z.object({ oid: z.number(), destination: z.string() })).nullish(),
        annotation: z.record(z.string(), z.string()).nullish(),
        timestamp: z.object({ stop: z.number() }),
        info: z.object({ size: z.number(), repository: z.object({ delta: z.number() }) }),
      }),
    ),
  }),
]);

type Info = z.infer<typeof infoSchema>[0];

export const timelineOf = (segment: string): number => Number.parseInt(segment.slice(0, 8), 16);

/** Null: the stanza does not exist. Offline backups are left out. */
export async function readCatalog(task: Task, tool: PgBackRest): Promise<Catalog | null> {
  const output = await tool.run(task, ['info'], { output: 'json' }, INFO);
  // With a wrong passphrase, pgBackRest quotes the bytes that it has read without escaping them.
  const [info] = infoSchema.parse(JSON.parse(output.replace(/\p{Cc}/gu, ' ')));
  const { code, message } = info.repo[0]?.status ?? info.status;
  if (MISSING.includes(code)) return null;
  const current = info.db.at(-1);
  if (!READABLE.includes(code) || current === undefined) {
    const cause = message
      .split('\n', 2)
      .join(' ')
      .replace(/(?<=at line \d+): .*/s, '');
    const hint = /(Crypto|Format)Error/.test(cause)
      ? '; repo1-cipher-pass may be wrong, missing or not needed'
      : '';
    throw new Error(`cannot read the backup repository: ${tool.mask(cause + hint)}`);
  }
  const earlier = info.db.slice(0, -1).map((system) => databaseOf(info, system));
  return { ...databaseOf(info, current), earlier };
}

function databaseOf(info: Info, system: Info['db'][number]): Database {
  const wal = info.archive.find((one) => one.database.id === system.id);
  return {
    systemIdentifier: system['system-id'],
    version: Number(system.version),
    archive: wal?.max ? { id: wal.id, lastSegment: wal.max } : null,
    backups: info.backup.flatMap(({ label, type, archive, lsn, ...one }) => {
      if (one.database.id !== system.id || !archive.start || !lsn?.start || !lsn.stop) return [];
      return {
        label,
        type,
        at: one.timestamp.stop * 1000,
        timeline: timelineOf(archive.start),
        startLsn: parseLsn(lsn.start),
        stopLsn: parseLsn(lsn.stop),
        firstSegment: archive.start,
        lastSegment: archive.stop ?? archive.start,
        databaseBytes: one.info.size,
        repositoryBytes: one.info.repository.delta,
        references: one.reference ?? [],
        member: one.annotation?.[ANNOTATIONS.member] ?? null,
        record: one.annotation?.[ANNOTATIONS.cluster],
        hasPageErrors: one.error === true,
        damage: one.annotation?.[ANNOTATIONS.damage] ?? null,
        damagedWal: one.annotation?.[ANNOTATIONS.damagedWal]?.split(' ') ?? [],
        verifiedAt: Date.parse(one.annotation?.[ANNOTATIONS.verified] ?? '') || undefined,
      };
    }),
  };
}

/** The first few items, and the number of the others. */
export function someOf(items: readonly string[], shown = 3): string {
  const more = items.length > shown ? ` and ${items.length - shown} more` : '';
  return items.slice(0, shown).join(', ') + more;
}

/** All backups, or the one with that label. pgBackRest lists page errors and tablespaces only for one backup at a time. */
export async function listBackups(task: Task, tool: PgBackRest, set?: string) {
  const output = await tool.run(task, ['info'], { output: 'json', ...(set && { set }) }, INFO);
  return infoSchema.parse(JSON.parse(output))[0].backup;
}

/** Paths relative to the data directory. */
export async function readPageErrors(
  task: Task,
  tool: PgBackRest,
  label: string,
): Promise<string[]> {
  return (await listBackups(task, tool, label)).flatMap((backup) => backup['error-list'] ?? []);
}

/** With their locations on the member whose files were copied. */
export async function readTablespaces(
  task: Task,
  tool: PgBackRest,
  label: string,
): Promise<{ readonly oid: number; readonly destination: string }[]> {
  return (await listBackups(task, tool, label)).flatMap((backup) => backup.tablespace ?? []);
}

/** A sentence that names the backup, the member and the files. Null: the backup is clean. */
export async function describeDamage(
  task: Task,
  tool: PgBackRest,
  backup: Backup,
): Promise<string | null> {
  if (isClean(backup)) return null;
  const what = backup.hasPageErrors
    ? pageErrorsText(await readPageErrors(task, tool, backup.label))
    : backup.damage;
  return damageText(backup, String(what));
}

export const pageErrorsText = (files: readonly string[]): string =>
  `invalid page checksums in ${someOf(files)}`;

export function damageText({ label, member }: Backup, what: string): string {
  return `backup ${label}${member === null ? '' : `, taken on ${member},`} is damaged: ${what}`;
}

/** Like `readCatalog`, but a missing stanza is an error that lists the existing ones. */
export async function requireCatalog(task: Task, tool: PgBackRest): Promise<Catalog> {
  const catalog = await readCatalog(task, tool);
  if (catalog !== null) return catalog;
  const known = await tool.run(task, ['repo-ls', 'backup'], {}, INFO).then(
    (names) => `; it has ${names.trim().replaceAll('\n', ', ') || 'none'}`,
    // A bucket's policy may forbid the listing.
    () => '',
  );
  throw new Error(`the repository has no stanza ${tool.stanza}${known}`);
}

/** The newest timeline with archived WAL, and its ancestors. */
export interface Lineage {
  readonly timeline: number;
  readonly history: readonly HistoryEntry[];
  readonly lastSegment: string;
}

export const historyFile = ({ lastSegment }: Pick<Lineage, 'lastSegment'>): string =>
  `${lastSegment.slice(0, 8)}.history`;

function archiveOf(tool: PgBackRest, { archive }: Database): NonNullable<Database['archive']> {
  if (archive === null) throw new Error(`the WAL archive of ${tool.stanza} is empty`);
  return archive;
}

export async function readArchivedHistory(
  task: Task,
  tool: PgBackRest,
  catalog: Database,
  timeline: number,
): Promise<HistoryEntry[]> {
  if (timeline === 1) return [];
  const path = `archive/${tool.stanza}/${archiveOf(tool, catalog).id}/${historyName(timeline)}`;
  return parseHistory(await tool.run(task, ['repo-get', path], {}, INFO));
}

export async function readLineage(
  task: Task,
  tool: PgBackRest,
  catalog: Database,
): Promise<Lineage> {
  const { lastSegment } = archiveOf(tool, catalog);
  const timeline = timelineOf(lastSegment);
  return {
    timeline,
    history: await readArchivedHistory(task, tool, catalog, timeline),
    lastSegment,
  };
}
