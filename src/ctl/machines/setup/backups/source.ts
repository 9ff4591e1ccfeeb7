/** Chooses what `init --restore-from` restores, and says what will be missing. It only reads the repository. */
import { normalize } from 'node:path';
import { type Backup, type Database, isClean } from '../../../../backup/catalog.ts';
import { type ClusterRecord, newestRecord } from '../../../../backup/cluster-record.ts';
import { otherRepositoryWarning } from '../../../../backup/other-repository.ts';
import type { PgBackRest } from '../../../../backup/pgbackrest.ts';
import { chooseRecovery } from '../../../../backup/recover.ts';
import {
  type Coverage,
  gapText,
  isInHistory,
  type Point,
} from '../../../../backup/restore-window.ts';
import { isoSeconds, surveyArchive } from '../../../../backup/survey.ts';
import { afterArchive, endsBefore, type Target, targetText } from '../../../../backup/target.ts';
import { repositoriesOf } from '../../../../config/backup.ts';
import type { Config } from '../../../../config/config.ts';
import { backupSchema, type Repo } from '../../../../config/schema/backup.ts';
import { formatLsn } from '../../../../core/model/lsn.ts';
import { shell } from '../../../../health/remedies.ts';
import type { Terminal } from '../../../../procedures/terminal.ts';
import { printRows } from '../../../formats.ts';
import {
  lastBackupAt,
  laterStanzas,
  QUIET,
  type Repository,
  readStanzas,
  type Stanza,
  withRepository,
  withSecrets,
} from './repository.ts';

/** Between the clocks of the lost primary and of the storage. */
const CLOCK_MARGIN_MS = 60_000;

export interface Source {
  readonly repository: Repository;
  readonly stanza: Stanza;
  /** What else in the repository is later than the restored data. */
  readonly later: readonly string[];
  readonly target: Target;
  readonly version: number;
  readonly backup: Backup;
  /** How far the WAL after the backup reaches. */
  readonly end: Point;
  /** The latest settings, with the requirements of the chosen backup's time. */
  readonly record: ClusterRecord | undefined;
}

interface Wanted {
  readonly stanza: string | undefined;
  readonly label: string | undefined;
  readonly target: Target;
  /** Which of the lost cluster's repositories this is, according to the operator. */
  readonly repo: Repo;
  /** Those of both repositories, under their own names. */
  readonly allSecrets: Repository['secrets'];
}

export function readSource(
  terminal: Terminal,
  repository: Repository,
  wanted: Wanted,
): Promise<Source> {
  const { stanza: name, label, target } = wanted;
  return withRepository(repository, async (any, config) => {
    const stanzas = await readStanzas(any, name);
    const stanza = chooseStanza(terminal, String(repository.section.repository), stanzas, name);
    if (stanza.catalog === null) throw new Error(stanza.error);
    const tool = any.withStanza(stanza.name);
    // At once, because the other repository may also have a target that this one refuses.
    const warning = await compareRepositories({ config, tool }, repository, stanza, wanted);
    if (warning !== null) terminal.warn(`Warning: ${warning}.`);
    const { database, lineage, backup } = await chooseRecovery(QUIET, tool, stanza.catalog, {
      target,
      label,
    });
    const left = database.backups.findLast(
      (one) => one.at > backup.at && endsBefore(one, target) && !isInHistory(one, lineage),
    );
    const later = [
      ...laterStanzas(stanza, stanzas).map((one) => `stanza ${one.name} ${one.has}`),
      ...(left
        ? [
            `backup ${left.label} has commits that this history lacks; --backup ${left.label} restores those instead`,
          ]
        : []),
    ];
    return {
      repository,
      stanza,
      later,
      target,
      version: database.version,
      backup,
      end: reachedEnd(await surveyArchive(QUIET, config, tool, database), backup, target),
      record: recordFor(database, backup),
    };
  });
}

/** The backups record where the cluster had its other repository. Null: it had none, or that has nothing more. */
async function compareRepositories(
  used: { readonly config: Config; readonly tool: PgBackRest },
  { section: given }: Repository,
  { backups }: Stanza,
  { repo, allSecrets: secrets }: Wanted,
): Promise<string | null> {
  const section = newestRecord(backups)?.backup;
  const { repository: first, second } = backupSchema.safeParse(section).data ?? {};
  if (section === undefined || first === undefined || second === undefined) return null;
  // An unencrypted directory needs no --repo 2.
  const isSecond =
    repo === 2 || normalize(`${given.repository}/`) === normalize(`${second.repository}/`);
  const choice = isSecond
    ? shell('--restore-from', first)
    : shell('--restore-from', second.repository, '--repo', '2');
  return await withSecrets({ section, secrets }, async (both) => {
    const other = repositoriesOf(both)[isSecond ? 0 : 1];
    return other ? await otherRepositoryWarning(QUIET, used, other, choice) : null;
  });
}

function recordFor({ backups }: Database, backup: Backup): ClusterRecord | undefined {
  const newest = newestRecord(backups);
  return newest && { ...newest, requirements: (newestRecord([backup]) ?? newest).requirements };
}

/** The scope never chooses: after an earlier restore, the stanza of that name holds outdated data. */
export function chooseStanza(
  terminal: Terminal,
  place: string,
  stanzas: readonly Stanza[],
  name: string | undefined,
): Stanza {
  const used = stanzas.filter(({ backups, error }) => backups.length > 0 || error !== undefined);
  const [chosen, another] = used.filter((one) => one.name === (name ?? one.name));
  if (chosen !== undefined && another === undefined) return chosen;
  if (used.length === 0)
    throw new Error(
      `${place} holds no backups; name the place that has the directories archive and backup, and check that it is mounted`,
    );
  const rows = used.map((one) =>
    one.catalog === null
      ? [one.name, '', '', 'cannot be read with these secrets']
      : [one.name, one.scope, String(one.catalog.version), isoSeconds(lastBackupAt(one))],
  );
  const columns = ['Stanza', 'Cluster', 'PostgreSQL', 'Last backup'].map((title) => ({ title }));
  printRows(terminal, 'pretty', columns, rows);
  const why = name === undefined ? 'several stanzas' : `no backups in stanza ${name}`;
  throw new Error(`${place} holds ${why}; choose one with --stanza`);
}

/** @throws Error the archive's listing already shows that the target cannot be reached */
export function reachedEnd(
  { reach, gaps }: Pick<Coverage, 'reach' | 'gaps'>,
  backup: Backup,
  target: Target,
): Point {
  const end = reach.get(backup.label);
  if (end === undefined)
    throw new Error(
      `the archive lacks WAL of backup ${backup.label}; choose an earlier --time or --backup`,
    );
  const gap = gaps.find(({ first }) => first > backup.lastSegment);
  const isBeyond =
    (target.kind === 'time' && target.epochMs > end.at + CLOCK_MARGIN_MS) ||
    (target.kind === 'lsn' && target.lsn > end.lsn);
  if (gap !== undefined && (isBeyond || target.kind === 'end'))
    throw new Error(
      `${gapText(gap)}; to restore everything before that, until ${isoSeconds(end.at)}, use --lsn ${formatLsn(end.lsn)}`,
    );
  // repo1-retention-archive removes the WAL between backups, which counts as no gap.
  const isCut = [...reach.values()].some(({ lsn }) => lsn > end.lsn);
  if (isCut && (isBeyond || target.kind === 'end'))
    throw new Error(
      `the WAL after backup ${backup.label} has expired; choose a later --backup or, to restore until ${isoSeconds(end.at)}, use --lsn ${formatLsn(end.lsn)}`,
    );
  if (isBeyond) throw afterArchive(target, `its last file is from ${isoSeconds(end.at)}`);
  return end;
}

/** @param backups where the new cluster's backups go; undefined: it takes none */
export function planLines(source: Source, scope: string, backups: string | undefined): string[] {
  const { stanza, target, backup, end, later, record } = source;
  const isCopy = scope !== stanza.scope;
  const last = `the last archived WAL file, of ${isoSeconds(end.at)}`;
  return [
    `${isCopy ? `Copy cluster ${stanza.scope} as ${scope}` : `Restore cluster ${scope}`}, to ${targetText(target)}.`,
    `  From:     stanza ${stanza.name}, backup ${backup.label} (PostgreSQL ${source.version}, ${Math.ceil(backup.databaseBytes / 1024 ** 2)} MB). That stanza is only read.`,
    `  Backups:  ${backups ?? 'none; a copy takes them only with --backup-repository'}`,
    isCopy ? 'What will be lost: nothing of the source. The copy lacks:' : 'What will be lost:',
    target.kind === 'end'
      ? `  - Transactions that committed after ${last}.\n    Its last commit is older if archiving lagged or the repository was copied; the restore prints that time.`
      : `  - Transactions that committed after ${targetText(target)}. The stanza keeps them, up to ${last}.`,
    "  - The CA, the passwords of the superuser and of Tenure's roles, API tokens, and secrets that are not in --secrets-file.",
    '  - The content of unlogged tables, and the positions of replication slots: logical consumers and standby clusters must start again.',
    'Subscriptions and pg_cron jobs are disabled until you enable them.',
    ...(isCopy
      ? []
      : [
          `No machine of the lost cluster may return. If ${scope} still runs, use another --scope.`,
        ]),
    ...(record
      ? []
      : [
          'This backup does not list its extensions and locales, so they are checked after the restore.',
        ]),
    ...(isClean(backup) ? [] : [`Warning: backup ${backup.label} is damaged.`]),
    ...later.map((text) => `Warning: ${text}.`),
  ];
}
