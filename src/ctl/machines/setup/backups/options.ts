/** Checks the options of `init` that concern backups. */
import type { InitOptions } from '../../arguments.ts';
import { placeFrom } from './repository.ts';

/** @returns them with absolute paths, because the working directory may change with the user */
export function withBackupOptions(options: InitOptions): InitOptions {
  const { restoreFrom, backupRepository, stanza, time, lsn, backup, skipExtensionCheck } = options;
  const ofRestore = {
    repo: options.repo,
    stanza,
    time,
    lsn,
    backup,
    'skip-extension-check': skipExtensionCheck,
  };
  for (const [name, value] of Object.entries(restoreFrom === undefined ? ofRestore : {}))
    if (value !== undefined) throw new Error(`--${name} needs --restore-from`);
  if (options.backupOption !== undefined && (restoreFrom ?? backupRepository) === undefined)
    throw new Error('--backup-option needs --backup-repository or --restore-from');
  if (restoreFrom !== undefined && options.secretsFile === '-' && !options.force && !options.dryRun)
    throw new Error('with the secrets on standard input, the restore cannot ask; add --force');
  return {
    ...options,
    ...(options.repo === '2' &&
      options.backupOption && {
        backupOption: options.backupOption.map((pair) => pair.replace(/^repo2-/, 'repo1-')),
      }),
    ...(restoreFrom !== undefined && { restoreFrom: placeFrom('--restore-from', restoreFrom) }),
    ...(backupRepository !== undefined && {
      backupRepository: placeFrom('--backup-repository', backupRepository),
    }),
  };
}

/** What the restored data directory depends on. With other values, an interrupted restore starts anew. */
export function requestOf(options: InitOptions): string {
  const { restoreFrom, scope, stanza, time, lsn, backup, clientNetworks, dnsName, pgbouncer } =
    options;
  return JSON.stringify({
    restoreFrom,
    scope,
    stanza,
    time,
    lsn,
    backup,
    clientNetworks,
    dnsName,
    pgbouncer,
  });
}
