/** The options of `tenurectl init` for backups and for a restore. */
import { type Command, Option } from 'commander';
import { type RepoOption, repoOption } from '../../../backup/arguments.ts';

export interface InitBackupOptions extends RepoOption {
  readonly backupRepository?: string;
  readonly backupOption?: readonly string[];
  readonly secretsFile?: string;
  readonly restoreFrom?: string;
  readonly stanza?: string;
  readonly time?: string;
  readonly lsn?: string;
  readonly backup?: string;
  readonly skipExtensionCheck?: boolean;
  readonly force?: boolean;
}

export function withInitBackupOptions(init: Command): Command {
  const restoring = (flags: string, text: string): Option =>
    new Option(flags, `with --restore-from: ${text}`);
  return init
    .option(
      '--backup-repository <place>',
      'back up to a directory that all machines mount, or to s3://bucket/path',
    )
    .option(
      '--backup-option <name=value>',
      'an option of pgBackRest, such as repo1-s3-region=eu-west-1; can be repeated',
      (pair: string, others: readonly string[] = []) => [...others, pair],
    )
    .option('--secrets-file <file>', 'secrets such as repo1-s3-key, in lines of NAME=VALUE')
    .addOption(
      new Option(
        '--restore-from <place>',
        'restore the cluster from this backup repository',
      ).conflicts('adopt'),
    )
    .addOption(repoOption('with --restore-from: 2 uses the secrets and options named repo2-'))
    .addOption(restoring('--stanza <name>', 'which stanza, if there are several'))
    .addOption(restoring('--time <time>', 'stop at this time').conflicts('lsn'))
    .addOption(restoring('--lsn <lsn>', 'stop before this LSN'))
    .addOption(restoring('--end', 'replay the whole archive (default)').conflicts(['time', 'lsn']))
    .addOption(restoring('--backup <label>', 'start from this backup'))
    .addOption(restoring('--skip-extension-check', 'go on although an extension is missing'))
    .addOption(restoring('--force', 'do not prompt for confirmation'));
}
