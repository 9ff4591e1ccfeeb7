/** The arguments of `tenurectl backup`. The commands themselves are loaded on demand. */

import { type Command, Option } from 'commander';
import type { Repo } from '../../config/schema/backup.ts';
import { type Format, formatOption } from '../formats.ts';
import type { OnCluster } from '../inputs.ts';
import { type InPlaceOptions, withInPlaceOptions } from '../maintenance/restore/arguments.ts';

export interface RepoOption {
  readonly repo?: `${Repo}`;
}

export const repoOption = (description: string): Option =>
  new Option('--repo <number>', description).choices(['1', '2']);

export interface JobOptions extends RepoOption {
  readonly type: 'full' | 'diff' | 'incr' | 'verify';
  readonly backup?: string;
  readonly wait: boolean;
  readonly newStanza?: boolean;
}

export interface RestoreOptions extends RepoOption {
  readonly from: string;
  readonly time?: string;
  readonly lsn?: string;
  readonly end?: boolean;
  readonly backup?: string;
  readonly tablespaceDir?: string;
}

export interface DiscardedOptions extends RepoOption {
  readonly backup?: string;
}

export interface ListOptions extends RepoOption {
  readonly format: Format;
}

export interface BackupCommands {
  request(cluster: string | undefined, options: JobOptions): Promise<void>;
  cancel(cluster: string | undefined): Promise<void>;
  list(stanza: string | undefined, options: ListOptions): Promise<void>;
  restore(options: RestoreOptions): Promise<void>;
  restoreDiscarded(id: string | undefined, options: DiscardedOptions): Promise<void>;
}

const NO_WAIT = ['--no-wait', 'return as soon as the job is submitted'] as const;

export function addBackup(
  program: Command,
  sessions: OnCluster,
  load: () => Promise<BackupCommands>,
): void {
  const backup = program.command('backup').description('create, list, verify and restore backups');
  backup
    .command('create')
    .description('take a backup, on a healthy replica if there is one')
    .argument('[cluster]')
    .addOption(
      new Option('--type <type>', 'backup type').choices(['full', 'diff', 'incr']).default('full'),
    )
    .option('--new-stanza', 'create the stanza again if the repository has lost it')
    .addOption(repoOption('only in this repository (default: each; with --new-stanza, 1)'))
    .option(...NO_WAIT)
    .action(async (cluster: string | undefined, options: JobOptions) =>
      (await load()).request(cluster, options),
    );
  backup
    .command('verify')
    .description(
      'check the repository, restore a backup into a scratch directory and check its pages',
    )
    .argument('[cluster]')
    .option('--backup <label>', 'check only this backup (default: the newest, and the repository)')
    .addOption(repoOption('only this repository (default: each; with --backup, 1)'))
    .option(...NO_WAIT)
    .action(async (cluster: string | undefined, options: Omit<JobOptions, 'type'>) =>
      (await load()).request(cluster, { ...options, type: 'verify' }),
    );
  backup
    .command('cancel')
    .description('stop the running backup or verification')
    .argument('[cluster]')
    .action(async (cluster: string | undefined) => (await load()).cancel(cluster));
  backup
    .command('list')
    .description("list the backups and the restore window; needs a member's configuration file")
    .argument('[stanza]')
    .addOption(formatOption())
    .addOption(repoOption('only this repository (default: each; with --format, 1)'))
    .action(async (stanza: string | undefined, options: ListOptions) =>
      (await load()).list(stanza, options),
    );
  addRestore(backup, sessions, load);
  backup
    .command('restore-discarded')
    .description(
      "read the commits that this member's rewind or clone discarded, in a separate server",
    )
    .argument('[id]', 'as tenurectl why shows it; needed if this member has several')
    .option(
      '--backup <label>',
      'start from this backup (default: the newest undamaged one before the fork)',
    )
    .addOption(repoOption('read this repository (default: 1)'))
    .action(async (id: string | undefined, options: DiscardedOptions) =>
      (await load()).restoreDiscarded(id, options),
    );
}

function addRestore(
  backup: Command,
  sessions: OnCluster,
  load: () => Promise<BackupCommands>,
): void {
  const command: Command = backup
    .command('restore')
    .description('take this cluster back in time, or restore a backup into a new cluster')
    .option(
      '--from <stanza>',
      "restore these backups into the new cluster of this member's configuration file",
    )
    .option(
      '--time <time>',
      'include transactions that committed up to this time (such as "2026-03-01 14:05 Europe/Berlin" or "10 minutes ago")',
    )
    .option('--lsn <lsn>', 'replay the WAL before this LSN')
    .option('--end', 'replay the whole archive')
    .option(
      '--backup <label>',
      'start from this backup (default: the newest undamaged one before the target)',
    )
    .option(
      '--tablespace-dir <directory>',
      'where tablespaces go (default: data_dir with .tablespaces appended)',
    )
    .addOption(repoOption('with --from: read this repository (default: 1)').conflicts('inPlace'));
  withInPlaceOptions(command).action(
    async (cluster: string | undefined, options: InPlaceOptions & Partial<RestoreOptions>) => {
      const { from, inPlace } = options;
      if (inPlace)
        return await sessions.on(cluster, async (session) =>
          (await import('../maintenance/restore/command.ts')).restoreInPlace(session, options),
        );
      if (from === undefined)
        command.error('error: give --in-place, or --from <stanza> for a new cluster');
      if (cluster !== undefined)
        command.error('error: with --from, the configuration file names the new cluster');
      await (await load()).restore({ ...options, from });
    },
  );
}
