/**
 * Keeps SQL and its values out of logs. Almost any error of a session can quote them, and RAISE can log any text, so
 * this file lists what is kept: the messages about the server itself. Pure.
 */

const OMITTED = '[omitted]';

/** How the messages begin. */
const SERVER_MESSAGES = [
  // Start, stop and crashes
  'starting PostgreSQL|listening on |(the )?database system |shutting down|abnormal database system',
  'received (SIGHUP|promote request|\\w+ shutdown request)|aborting (any active|startup)',
  '[\\w "/-]{1,80} \\(PID \\d+\\) (was terminated|exited)|all server processes|issuing SIG',
  'terminating (any other|connection|walsender|walreceiver|process \\d|background|logical|autovacuum)',
  'redirecting log output|ending log output|syncing data directory|lock file "|data directory "',
  'pre-existing shared memory|Is another postmaster|database files are|The data directory was',
  // Recovery and WAL
  'entering standby mode|redo (starts|done|is not|in progress)|consistent recovery state|last completed transaction',
  'Last completed transaction|(starting|completed) (archive|backup|point-in-time) recovery|archive recovery complete',
  'recovery (restart point|stopping|has paused|aborted|ended|still waiting|finished waiting)|hot standby is not',
  'selected new timeline|new (target )?timeline|requested (timeline|WAL segment|starting point)|highest timeline',
  "This server's history|Latest checkpoint|End of WAL|WAL (redo at|ends|file is|was generated|contains)",
  '(checkpoint|restartpoint) (starting|complete|request failed)|checkpoints are occurring|waiting for WAL',
  'invalid (record length|magic number|resource manager|contrecord|page in block|(primary )?checkpoint)',
  'record with incorrect|incorrect resource manager|unexpected (pageaddr|timeline)|page verification failed',
  'restored log file|archive command (failed|was terminated)|archiving write-ahead log file|archive_mode enabled',
  'max_\\w+ = \\d+ is a lower',
  // Replication
  '(re)?started (streaming WAL|WAL streaming)|fetching timeline history|replication terminated|primary server contains',
  'standby "[^"]*" (is now|has now)|(invalidating (obsolete )?)?(replication )?slot "|all replication slots',
  'number of requested standby|unexpected EOF on|starting logical decoding|logical decoding found|slot sync worker',
  'canceling (the )?wait for synchronous|The transaction has already committed|streaming replication receiver',
  'WAL receiver process shutdown',
  // Settings and logins
  'parameter "[\\w.]+" (changed to|cannot be changed|removed from)|configuration file "|syntax error in file',
  'line \\d+ of configuration file|invalid (authentication method|connection type|IP mask)|\\S+ was not reloaded',
  '(no )?pg_hba.conf (entry|rejects)|\\w+ authentication failed|sorry, too many|remaining connection slots|too many connections',
  'connection (received|authenticated|authorized|to client lost)|disconnection: |SSL error|private key file',
  // Resources, and errors with fixed texts
  'could not (open|read|write|extend|fsync|stat|remove|rename|truncate|access|restore) (to |from )?(file|directory|block|log|WAL|status)',
  'could not (bind|fork|accept|load|locate a|locate required|receive|send|start WAL|connect to the primary|(map anonymous|resize|create) shared)',
  'could not create (any|listen|lock|file|directory|semaphores)|out of (shared )?memory|Check free disk space',
  'deadlock detected$|canceling (statement due to|autovacuum)|cannot execute [A-Z ]+ in a read-only|temporary file',
  'process \\d+ (still waiting|acquired)|automatic (aggressive )?(vacuum|analyze)|database ("[^"]*" must be vacuumed|is not accepting)',
];
/** `log_error_verbosity = verbose` puts the SQLSTATE first. */
const SERVER_MESSAGE = new RegExp(`^([\\dA-Z]{5}: )?(${SERVER_MESSAGES.join('|')})`);

/** PostgreSQL puts two spaces after the severity, and Tenure one. The others are psql's and PgBouncer's quotations. */
const MARKER =
  /\b(DEBUG|INFO|NOTICE|WARNING|ERROR|LOG|FATAL|PANIC|DETAIL|HINT|CONTEXT|LOCATION|QUERY|STATEMENT): {2}|\bLINE \d+: |\binvalid command (?=')/g;
/** A severity in any language. */
const ANY_SEVERITY = /[^\s\d]\s?: {2}/;
/** The lines of the daemon, the guard, systemd, a stack trace, and the tools that write to the server's output. */
const OTHER_PROGRAM =
  /^([\d-]{10} [\d:,.]+ (P\d\d +)?[A-Z]+: |\{"level":"[A-Z]+","time":|(tenure[\w-]*|systemd|pg_\w+|postgres|cp|sh): |(ERROR|WARN): \[\d{3}\]|FATAL ERROR: | {4}at .*:\d+:\d+\)?$)/;
const BACKUP_ERROR = /^([\d-]{10} [\d:.]+ )?(P\d\d +)?(ERROR|WARN): \S/;

/** Also for a message of Tenure that quotes PostgreSQL. */
export function withoutQueryText(line: string): string {
  for (const { 0: marker, 1: severity = 'QUERY', index } of line.matchAll(MARKER)) {
    const start = index + marker.length;
    // SQL cannot raise the first two.
    if (/FATAL|PANIC|LOCATION/.test(severity)) continue;
    if (/QUERY|STATEMENT/.test(severity) || !SERVER_MESSAGE.test(line.slice(start)))
      return line.slice(0, start) + OMITTED;
  }
  return line;
}

/**
 * Returns a filter for the consecutive lines of a log to which PostgreSQL writes. Null drops a line. A line of unknown
 * origin may be a part of a long statement, or a translated message.
 */
export function serverLogFilter(queryText: boolean): (line: string) => string | null {
  const filter = queryText ? passwordFilter() : knownLine;
  let inBackupError = false;
  return (line) => {
    // pgBackRest indents the cause of its error with spaces, and PostgreSQL a statement's lines with a tab.
    if (inBackupError && line.startsWith('      ')) return withoutQueryText(line);
    inBackupError = BACKUP_ERROR.test(line);
    return filter(line);
  };
}

function knownLine(line: string): string | null {
  if (line === '' || line.startsWith('\t')) return null;
  return isKnown(line) ? withoutQueryText(line) : OMITTED;
}

function isKnown(line: string): boolean {
  const severity = ANY_SEVERITY.exec(line);
  if (OTHER_PROGRAM.test(line) && (severity === null || line.search(MARKER) >= 0)) return true;
  const [first] = line.matchAll(MARKER);
  return first?.[1] !== undefined && first.index < (severity?.index ?? 0);
}

/** Cuts a statement at the word "password", because its value may be quoted in many ways, or stand on a later line. */
function passwordFilter(): (line: string) => string | null {
  // The log may begin in the middle of such a statement.
  let isCut = true;
  return (line) => {
    const begins = !line.startsWith('\t') && ANY_SEVERITY.test(line);
    if (begins) isCut = false;
    if (!line.startsWith('\t') && isKnown(line) && withoutQueryText(line) === line) return line;
    if (isCut) return line === '' || line.startsWith('\t') ? null : OMITTED;
    const found = /password|at or near(?= "E?['$])/i.exec(line);
    isCut = found !== null;
    return found ? `${line.slice(0, found.index + found[0].length)} ***` : line;
  };
}
