/** What `tenure.backup` means for PostgreSQL's settings and for replica creation. */
import { join, normalize } from 'node:path';
import { shellLine } from '../base/shell.ts';
import type { CustomMethod } from '../postgres/options.ts';
import type { Config } from './config.ts';
import { type BackupSection, FETCH_TIMEOUT_MS, parseBucket, type Repo } from './schema/backup.ts';

/** Seconds for one repository to take a WAL file, and the same once neither has taken it. */
const PUSH_LIMITS = [10, 120];
const SECOND_FOLDER = 'repo2';
const OUTPUT_FILE = 'archive-push.out';

export function withBucket(section: BackupSection): BackupSection {
  const bucket = parseBucket(section.repository);
  if (bucket === null) return section;
  const options = { ...section.options, ...bucket.options };
  return { ...section, repository: bucket.path, options };
}

export const repoOf = ({ backupRepo }: Config): Repo => backupRepo ?? 1;

/** The name that an option or a secret of `repo` has in that repository's file. Null: it is the other one's. */
export function nameInFile(name: string, repo: Repo): string | null {
  return new RegExp(`^repo(?!${repo}-)\\d`).test(name) ? null : name.replace(/^repo2-/, 'repo1-');
}

export function entriesInFile<T>(entries: Iterable<[string, T]>, repo: Repo): [string, T][] {
  return [...entries].flatMap(([name, value]) => {
    const own = nameInFile(name, repo);
    return own === null ? [] : [[own, value]];
  });
}

/**
 * For each repository, a configuration in which it is the only one, and so `repo1`. With both in one file,
 * pgBackRest's archive-push, stanza-create and stanza-upgrade would fail while either is down.
 */
export function repositoriesOf(config: Config): Config[] {
  const first = config.tenure.backup;
  if (first?.second === undefined) return first ? [config] : [];
  const { second } = first;
  const optionsIn = (map: 'options' | 'option_files'): Record<string, unknown> =>
    Object.fromEntries(entriesInFile(Object.entries({ ...first[map], ...second[map] }), 2));
  const backup = withBucket({
    ...first,
    repository: second.repository,
    retention: second.retention,
    options: optionsIn('options'),
    option_files: optionsIn('option_files'),
  });
  return [config, { ...config, backupRepo: 2, tenure: { ...config.tenure, backup } }];
}

export const backupFolder = ({ tenure, backupRepo }: Config): string =>
  join(tenure.state_dir, 'backup', backupRepo ? SECOND_FOLDER : '');
export const pgbackrestFile = (folder: string): string => join(folder, 'pgbackrest.conf');

export const archiveOutputFile = (config: Config): string =>
  join(backupFolder(config), OUTPUT_FILE);

/** pgBackRest refuses doubled and trailing slashes. */
export const repositoryPath = ({ repository }: BackupSection): string =>
  normalize(repository).replace(/(?<=.)\/$/, '');

export function stanzaOf({ scope, tenure }: Config): string {
  return tenure.backup?.stanza ?? scope.replace(/[^\w-]/g, '_');
}

/** Quoted for archive_command and restore_command, where % starts a placeholder. */
export function walCommand(words: readonly string[]): string {
  return shellLine(words).replaceAll('%', '%%');
}

/** The stanza and the data directory are arguments, because PGBACKREST_* variables override the file. */
function clusterOptions(config: Config): readonly string[] {
  return [`--stanza=${stanzaOf(config)}`, `--pg1-path=${config.postgresql.data_dir}`];
}

function pgbackrest(config: Config): readonly string[] {
  const file = pgbackrestFile(backupFolder(config));
  return ['pgbackrest', `--config=${file}`, ...clusterOptions(config)];
}

const fetchSeconds = ({ tenure }: Config): number =>
  (tenure.backup?.fetch_timeout ?? FETCH_TIMEOUT_MS) / 1000;

/**
 * A promotion waits for several runs, so after one timeout the command fails at once for a minute.
 * pgBackRest exits with 1 for a missing file. Its errors get a status above 125, so that they are not read as that.
 */
function restoreCommand(config: Config): string {
  const marker = walCommand([join(backupFolder(config), 'timed-out')]);
  return [
    `test -e ${marker} && test -n "$(find ${marker} -mmin -1)" && exit 200`,
    `timeout --foreground -v -s KILL ${fetchSeconds(config)} ${walCommand(pgbackrest(config))} archive-get %f "%p"`,
    `case $? in 0) exit 0;; 1) exit 1;; 124|137) touch ${marker};; esac`,
    'exit 200',
  ].join('; ');
}

/** What pgBackRest prints goes to the server log, and to a file from which the daemon quotes it. */
function archiveCommand(config: Config): string {
  return [
    `out=$(${walCommand(pgbackrest(config))} archive-push %p 2>&1)`,
    'code=$?',
    `test -z "$out" || echo "$out" | tee ${walCommand([archiveOutputFile(config)])} >&2`,
    'exit $code',
  ].join('; ');
}

/**
 * The commands for two repositories, whose folders are `$d` in turn. One that timed out is passed over for a minute.
 * Up to version 15, PostgreSQL cuts archive_command off after 1 kB, so each path appears once.
 */
function commandsForBoth(config: Config): { archive: string; restore: string } {
  const forEach = (...lines: string[]): string =>
    `for r in '' /${SECOND_FOLDER}; do d=${walCommand([backupFolder(config)])}$r; ${lines.join('; ')}; done`;
  const hasHung = (marker: string): string =>
    `test -e "$d/${marker}" && test -n "$(find "$d/${marker}" -mmin -1)"`;
  const limited = (seconds: string | number): string =>
    `timeout --foreground -v -s KILL ${seconds} pgbackrest --config="${pgbackrestFile('$d')}" ${walCommand(clusterOptions(config))}`;
  const push = forEach(
    `test $limit = ${PUSH_LIMITS[0]} && ${hasHung('push-timed-out')} && continue`,
    `out=$(${limited('$limit')} archive-push %p 2>&1)`,
    'code=$?',
    `test -z "$out" || echo "$out" | sed "\${r:+s/ repo1: / repo2: /}" | tee "$d/${OUTPUT_FILE}" >&2`,
    // 45 is no outage: the archive has other contents under this name, as from a second primary (S6).
    'case $code in 0) ok=1;; 45) exit 45;; 124|137) touch "$d/push-timed-out";; esac',
  );
  const get = forEach(
    `${hasHung('timed-out')} && continue`,
    `${limited(fetchSeconds(config))} archive-get %f "%p"`,
    'case $? in 0) exit 0;; 1) code=1;; 124|137) touch "$d/timed-out";; esac',
  );
  return {
    // One copy is enough, because the primary's daemon later copies the file to the other repository.
    archive: `ok=; for limit in ${PUSH_LIMITS.join(' ')}; do ${push}; test -z "$ok" || exit 0; done; exit 1`,
    // As in pgBackRest, a file is missing if no repository that answers has it.
    restore: `code=200; ${get}; exit $code`,
  };
}

/** A standby cluster gets no restore_command: its own stanza is empty until it is promoted. */
export function archiveDefaults(
  config: Config,
  isStandbyCluster: boolean,
): Readonly<Record<string, string>> {
  const both = config.tenure.backup?.second && commandsForBoth(config);
  return {
    archive_mode: 'on',
    archive_timeout: '60s',
    archive_command: both?.archive ?? archiveCommand(config),
    ...(!isStandbyCluster && { restore_command: both?.restore ?? restoreCommand(config) }),
  };
}

export function repositoryMethod(config: Config): CustomMethod {
  return {
    name: 'pgbackrest',
    command: shellLine([...pgbackrest(config), 'restore']),
    options: {
      type: 'standby',
      'log-level-stderr': 'detail',
      // pgBackRest does not escape the paths in its own restore_command. The daemon replaces this one.
      'recovery-option': 'restore_command=false',
    },
    noParameters: true,
    keepData: false,
    fromRepository: true,
    automatic: config.tenure.backup?.create_replicas === undefined,
  };
}
