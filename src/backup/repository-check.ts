/** Reads every file of the stanza with `pgbackrest verify`, and records the damage on the backups. */
import { ANNOTATIONS, type Backup, someOf } from './catalog.ts';
import type { PgBackRest } from './pgbackrest.ts';
import type { Task } from './task.ts';

/** Starts the damage that this check records, and may therefore withdraw. */
export const DAMAGED_FILES = 'files in the repository are missing or corrupt';
const BAD_FILE = /(?:file missing|invalid (?:checksum|size|result)) '?([^\s':]+)/;
/** Only a backup's first damaged segment limits its reach. */
const KEPT = 20;

export interface Report {
  /** By label, the paths that could not be read. Empty if they belong to a backup that it builds on. */
  readonly backups: ReadonlyMap<string, readonly string[]>;
  readonly segments: ReadonlySet<string>;
  /** pgBackRest's summary, if it reports an error that is neither of the above. */
  readonly other: string | null;
}

/** pgBackRest exits with 0 whatever it finds, and names the files only in its log. */
export async function readAllFiles(
  task: Task,
  tool: PgBackRest,
  archiveId: string | undefined,
): Promise<Report> {
  task.progress("checking the repository's files");
  const files = new Map<string, string[]>();
  const segments = new Set<string>();
  const onLine = (line: string): void => {
    const [folder = '', ...rest] = BAD_FILE.exec(line)?.[1]?.split('/') ?? [];
    const segment = /^([\dA-F]{24})-/.exec(rest.at(-1) ?? '')?.[1];
    // After a stanza-upgrade, the earlier archive has files of the same names.
    if (segment !== undefined)
      segments.add(folder === archiveId ? segment : `${folder}/${segment}`);
    else if (rest.length > 0)
      files.set(folder, [...(files.get(folder) ?? []), rest.join('/')].slice(0, KEPT));
  };
  // By default pgBackRest waits 15 s before the last try of each corrupt file.
  const options = { output: 'text', 'log-level-stderr': 'info', 'job-retry-interval': 1 };
  const summary = await tool.run(task, ['verify', '--verbose'], options, { onLine });
  const backups = new Map<string, readonly string[]>();
  for (const [, label = '', status] of summary.matchAll(/backup: (\S+), status: ([^,]+),/g)) {
    if (status === 'manifest missing') backups.set(label, ['backup.manifest']);
    else if (status === 'invalid') backups.set(label, files.get(label) ?? []);
  }
  const isExplained = /^status: ok$/m.test(summary) || backups.size + segments.size > 0;
  return {
    backups,
    segments,
    other: isExplained ? null : tool.mask(summary.replaceAll(/\s+/g, ' ').trim()),
  };
}

/** The report with the segments of an earlier archive in place of the current one's. */
export function reportOn(report: Report, archiveId: string | undefined): Report {
  const own = [...report.segments].filter((name) => name.startsWith(`${archiveId}/`));
  return { ...report, segments: new Set(own.map((name) => name.slice(-24))) };
}

/** The backups with the report's findings in place of those of the last check. */
export function withReport(backups: readonly Backup[], report: Report): Backup[] {
  const segments = [...report.segments].filter((name) => !name.includes('/')).sort();
  return backups.map((backup, index) => {
    const next = backups[index + 1]?.firstSegment;
    const damagedWal = segments
      .filter((name) => name >= backup.firstSegment && (next === undefined || name < next))
      .slice(0, KEPT);
    const files = report.backups.get(backup.label);
    const found = files && `${DAMAGED_FILES}${files.length > 0 ? `: ${fileList(files)}` : ''}`;
    const earlier = hasDamagedFiles(backup) ? null : backup.damage;
    return { ...backup, damagedWal, damage: earlier ?? found ?? null };
  });
}

export const hasDamagedFiles = ({ damage }: Backup): boolean =>
  damage?.startsWith(DAMAGED_FILES) === true;

function fileList(files: readonly string[]): string {
  const names = files.map((file) => file.replace(/^pg_data\/|\.(gz|bz2|lz4|zst)$/g, ''));
  return files.length < KEPT ? someOf(names) : `${names.slice(0, 3).join(', ')} and many more`;
}

/** Stores the findings in the repository, where `list`, `restore` and the retention see them. */
export async function recordFindings(
  task: Task,
  tool: PgBackRest,
  before: Backup,
  { damage, damagedWal, verifiedAt }: Pick<Backup, 'damage' | 'damagedWal' | 'verifiedAt'>,
): Promise<void> {
  const timeText = (at?: number): string => (at === undefined ? '' : new Date(at).toISOString());
  // An empty value removes the annotation.
  const changes = [
    [ANNOTATIONS.damage, before.damage ?? '', damage ?? ''],
    [ANNOTATIONS.damagedWal, before.damagedWal.join(' '), damagedWal.join(' ')],
    [ANNOTATIONS.verified, timeText(before.verifiedAt), timeText(verifiedAt)],
  ].flatMap(([key, old, value]) => (old === value ? [] : [`--annotation=${key}=${value}`]));
  if (changes.length > 0) await tool.run(task, ['annotate', ...changes], { set: before.label });
}
