/**
 * Wraps a standby's recovery commands in shell statements. PostgreSQL shuts down if such a command dies of a signal,
 * exits with a status above 125 or delivers a damaged file, and it waits for one without a limit. The daemon controls
 * the wrapper through files, because PostgreSQL 13 needs a restart to change `restore_command`.
 */
import { join } from 'node:path';
import { shellQuoted } from '../../base/shell.ts';
import type { ServerSettings } from '../postgres.ts';
import { STUB_REASON } from '../wal/history.ts';

type Values = Readonly<Record<string, string>>;
type Sharing = Pick<ServerSettings, 'sharesArchive'>;

/** PostgreSQL reads a status up to this as "no such file". Tools differ in which one they use for that. */
export const LAST_MISS_STATUS = 125;
/** Commands whose result recovery does not need. */
export const HOOK_COMMANDS = ['archive_cleanup_command', 'recovery_end_command'] as const;
/** PostgreSQL waits this long for one of them. It then continues in the background, up to the limit. */
const HOOK_WAIT_SECONDS = 2;
const HOOK_LIMIT_SECONDS = 3600;

export interface RestoreFiles {
  /** While it exists, the command reports every file as missing. */
  readonly skip: string;
  /** While it exists, the command reports the files that pg_wal has as missing, so that PostgreSQL reads those. */
  readonly local: string;
  /** While it exists, a segment is fetched again after an error. */
  readonly retry: string;
  /** A directory of history files that are delivered without the archive. */
  readonly histories: string;
  /** The exit status of the last attempt to restore a WAL segment. */
  readonly status: string;
  /** The last error: the file's name, a space, and the cause. */
  readonly failure: string;
}

export function restoreFiles(folder: string): RestoreFiles {
  return {
    skip: join(folder, 'restore.skip'),
    local: join(folder, 'restore.local'),
    retry: join(folder, 'restore.retry'),
    histories: join(folder, 'restore.histories'),
    status: join(folder, 'restore.status'),
    failure: join(folder, 'restore.failure'),
  };
}

export function hookStatusFile(stateDir: string, setting: string): string {
  return join(stateDir, `${setting}.status`);
}

/** It matches only the part that never changes, because PostgreSQL 13 keeps a former wrapper until its restart. */
export function isWrapper(commandLine: string): boolean {
  return /test -e '.*\/restore\.skip' && exit 1; /.test(commandLine);
}

const path = (text: string): string => shellQuoted(text).replaceAll('%', '%%');

/** An empty history file for every number would make PostgreSQL search for the newest timeline for ever. */
const IS_HISTORY = [
  'test -s "%p"',
  'test -z "$(tail -c1 "%p")"',
  `! grep -aqvE '^[[:space:]]*(#|$|[0-9]+[[:space:]]+[0-9A-Fa-f]+/[0-9A-Fa-f])' "%p"`,
].join(' && ');

/**
 * A restored segment replaces the one in pg_wal, which may hold acknowledged commits. Its first page has the system
 * identifier at offset 24 and the segment size at offset 32.
 */
const IS_SEGMENT = [
  'test $(od -An -tu4 -j32 -N4 "%p") = $(wc -c <"%p")',
  'test "$(od -An -j24 -N8 "%p")" = "$(od -An -N8 global/pg_control)"',
].join(' && ');

/**
 * Reports the stubs in an archive as missing, if the other site may have written them (rule L4).
 *
 * A site that is promoted archives a stub for each number that it skips, and those include the other site's numbers.
 * If that site still runs, its PostgreSQL would count up through the stubs, and promote to the number after the
 * successor's timeline. It would also prefer such a stub to the real history of its own timeline. A standby gets the
 * stubs of its own site from its upstream instead. Only a restored backup that has no history file yet needs those of
 * the archive, to find the leader's timeline before it replays anything.
 */
const HIDE_STUB = [
  'set -- pg_wal/*.history',
  `test $s = 0 && case %f in *.history) { test -e backup_label && ! test -e "$1"; } || tail -n1 "%p" | grep -qvF '${STUB_REASON}' || s=1;; esac`,
];

/** The operator's command runs in a shell of its own, which the daemon may kill once `skip` exists. */
export function wrapRestoreCommand(
  command: string,
  files: RestoreFiles,
  { sharesArchive }: Sharing = {},
): string {
  const unlessSkipped = `test -e ${path(files.skip)} && exit 1`;
  const attempt = [
    unlessSkipped,
    '/bin/sh -c "$tenure_command"',
    's=$?',
    'why="exit status $s"',
    'test $s = 0 && ! test -e "%p" && s=1',
    'test $s = 0 && ! valid 2>/dev/null && s=255 why="the file is incomplete, damaged or from another cluster"',
    ...(sharesArchive ? HIDE_STUB : []),
    `test $s = 0 || { rm -f "%p"; ${unlessSkipped}; }`,
    `test $s -gt ${LAST_MISS_STATUS} && echo "%f $why" 2>/dev/null >${path(files.failure)}`,
    'case %f in *.history) break;; esac',
    // The daemon ends the retries by this status, so there are none unless it was written.
    `echo $s 2>/dev/null >${path(files.status)} && test $s -gt ${LAST_MISS_STATUS} && test -e ${path(files.retry)} || break`,
    'sleep 1',
  ];
  return [
    `tenure_command=${shellQuoted(command)}`,
    // Backups contain this setting. Their recovery ends at the first missing file, so it must see every error.
    'test -e recovery.signal && ! test -e standby.signal && exec /bin/sh -c "$tenure_command"',
    'PATH=$PATH:/usr/bin:/bin',
    // Only shell built-ins, because the daemon kills child processes when it starts a bypass.
    `test -e ${path(files.histories)}/%f && { while IFS= read -r line; do printf '%%s\\n' "$line"; done <${path(files.histories)}/%f >"%p"; exit; }`,
    `test -e ${path(files.local)} && test -e pg_wal/%f && exit 1`,
    `valid() { case %f in *.history) ${IS_HISTORY};; *) ${IS_SEGMENT};; esac; }`,
    `while :; do ${attempt.join('; ')}; done`,
    'test $s = 0',
  ].join('; ');
}

/** The outer `timeout` ends only the waiting shell. PostgreSQL logs a warning for status 1. */
function wrapHook(command: string, statusFile: string): string {
  const limited = `timeout -s KILL ${HOOK_LIMIT_SECONDS} sh -c "$0"; s=$?; echo $s >"$1"; exit $s`;
  return `echo running >${path(statusFile)}; timeout --foreground ${HOOK_WAIT_SECONDS} sh -c '(${limited}); exit $?' ${shellQuoted(command)} ${path(statusFile)}; case $? in 0|124) ;; *) exit 1;; esac`;
}

export function withWrappedCommands(
  settings: Values,
  stateDir: string,
  sharing: Sharing = {},
): Values {
  const wrap = (name: string, value: string): string => {
    if (name === 'restore_command')
      return wrapRestoreCommand(value, restoreFiles(stateDir), sharing);
    const isHook = HOOK_COMMANDS.some((hook) => hook === name);
    return isHook ? wrapHook(value, hookStatusFile(stateDir, name)) : value;
  };
  return Object.fromEntries(
    Object.entries(settings).map(([name, value]) => [
      name,
      value && wrap(name.toLowerCase(), value),
    ]),
  );
}
