/** What `tenure.backup` means for PostgreSQL's settings and for replica creation. */
import { join } from 'node:path';
import type { OwnMethod } from '../postgres/options.ts';
import type { Config } from './config.ts';
import { FETCH_TIMEOUT_MS } from './schema/backup.ts';

export const backupFolder = ({ tenure }: Config): string => join(tenure.state_dir, 'backup');
export const pgbackrestFile = (folder: string): string => join(folder, 'pgbackrest.conf');

export function stanzaOf({ scope, tenure }: Config): string {
  return tenure.backup?.stanza ?? scope.replace(/[^\w-]/g, '_');
}

function shellLine(words: readonly string[]): string {
  return words
    .map((word) => (/^[\w=./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(' ');
}

/** Quoted for archive_command and restore_command, where % starts a placeholder. */
export function walCommand(words: readonly string[]): string {
  return shellLine(words).replaceAll('%', '%%');
}

/** The stanza and the data directory are arguments, because PGBACKREST_* variables override the file. */
function pgbackrest(config: Config): readonly string[] {
  return [
    'pgbackrest',
    `--config=${pgbackrestFile(backupFolder(config))}`,
    `--stanza=${stanzaOf(config)}`,
    `--pg1-path=${config.postgresql.data_dir}`,
  ];
}

/**
 * A promotion waits for several runs, so after one timeout the command fails at once for a minute.
 * Every failure becomes exit code 1: one above 125, as for a missing program, would stop the standby.
 */
function restoreCommand(config: Config): string {
  const marker = walCommand([join(backupFolder(config), 'timed-out')]);
  const seconds = (config.tenure.backup?.fetch_timeout ?? FETCH_TIMEOUT_MS) / 1000;
  return [
    `test -e ${marker} && test -n "$(find ${marker} -mmin -1)" && exit 1`,
    `timeout --foreground -v -s KILL ${seconds} ${walCommand(pgbackrest(config))} archive-get %f "%p"`,
    `case $? in 0) exit 0;; 124|137) touch ${marker};; esac`,
    'exit 1',
  ].join('; ');
}

/** A standby cluster gets no restore_command: its own stanza is empty until it is promoted. */
export function archiveDefaults(
  config: Config,
  isStandbyCluster: boolean,
): Readonly<Record<string, string>> {
  const command = walCommand(pgbackrest(config));
  return {
    archive_mode: 'on',
    archive_timeout: '60s',
    archive_command: `${command} archive-push %p`,
    ...(!isStandbyCluster && { restore_command: restoreCommand(config) }),
  };
}

export function repositoryMethod(config: Config): OwnMethod {
  return {
    name: 'pgbackrest',
    command: shellLine([...pgbackrest(config), 'restore']),
    options: { type: 'standby', 'log-level-stderr': 'detail' },
    noParameters: true,
    keepData: false,
  };
}
