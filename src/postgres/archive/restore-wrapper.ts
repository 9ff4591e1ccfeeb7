/**
 * Wraps `restore_command` so that the daemon can switch it off, and abort a running one, without a reload.
 * PostgreSQL 13 needs a restart to change the setting, and every version shuts down if the command dies of a signal.
 */
import { join } from 'node:path';

export interface RestoreFiles {
  /** While it exists, the command reports every file as missing. */
  readonly skip: string;
  /** The exit status of the last attempt to restore a WAL segment. */
  readonly status: string;
}

export function restoreFiles(stateDir: string): RestoreFiles {
  return { skip: join(stateDir, 'restore.skip'), status: join(stateDir, 'restore.status') };
}

export function isWrapper(commandLine: string): boolean {
  return /test -e '.*\/restore\.skip' && exit 1; \(eval /.test(commandLine);
}

const quote = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** The operator's command runs in a subshell, which the daemon may kill once `skip` exists. */
export function wrapRestoreCommand(command: string, files: RestoreFiles): string {
  const [skip, status] = [files.skip, files.status].map((path) =>
    quote(path).replaceAll('%', '%%'),
  );
  return [
    `test -e ${skip} && exit 1`,
    `(eval ${quote(command)})`,
    's=$?',
    `test $s != 0 && test -e ${skip} && exit 1`,
    `case %f in *.history) ;; *) echo $s 2>/dev/null >${status};; esac`,
    'exit $s',
  ].join('; ');
}

export function withWrappedRestore(
  settings: Readonly<Record<string, string>>,
  files: RestoreFiles,
): Readonly<Record<string, string>> {
  const { restore_command: command } = settings;
  return command ? { ...settings, restore_command: wrapRestoreCommand(command, files) } : settings;
}
