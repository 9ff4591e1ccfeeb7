/** Whether the primary archives its WAL. No backup can finish otherwise, and pgBackRest only reports a timeout. */
import { readFile, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { entriesOf } from '../base/files.ts';
import { allProcesses, processTitle, signalProcess } from '../base/proc.ts';
import { pollUntil } from '../base/wait.ts';
import { archiveOutputFile } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { DEFAULT_LOGIN_MS, type Session } from '../postgres/sql/session.ts';
import { localPlaces, localSession } from './local-server.ts';
import { type PgBackRest, reportedError } from './pgbackrest.ts';
import type { Task } from './task.ts';

/** Not a fault: it is a step of the setup. */
export const RESTART_PENDING =
  'archive_mode takes effect with a restart; run tenurectl restart with --pending and --rolling';

const RETRY_MS = 10_000;
const POLL_MS = 200;
/** An archiver that fails tries again every minute. */
const RECENT_MS = 90_000;

const MODE = `SELECT current_setting('archive_mode') AS running,
  (SELECT lower(setting) FROM pg_file_settings WHERE name = 'archive_mode' ORDER BY seqno DESC LIMIT 1) AS configured`;
const FAILURE = `SELECT failed_count, last_failed_wal,
    coalesce(extract(epoch FROM last_archived_time) * 1000, 0) AS archived_at
  FROM pg_stat_archiver
  WHERE last_failed_time > coalesce(last_archived_time, '-infinity')
    AND EXISTS (SELECT FROM pg_ls_archive_statusdir() WHERE name = last_failed_wal || '.ready')`;

/** When the default archive_command last printed anything, epoch ms. 0: never. */
export function archiveOutputAt(config: Config): Promise<number> {
  return stat(archiveOutputFile(config)).then(
    ({ mtimeMs }) => mtimeMs,
    () => 0,
  );
}

/** The error of the default archive_command, if a file that was waiting then still waits. It may contain a secret. */
export async function lastingPushError(config: Config, wallMs: number): Promise<string | null> {
  const printedAt = await archiveOutputAt(config);
  if (wallMs - printedAt > RECENT_MS) return null;
  const folder = join(config.postgresql.data_dir, 'pg_wal/archive_status');
  const [oldest] = (await entriesOf(folder)).filter((name) => name.endsWith('.ready')).sort();
  const waiting = oldest && (await stat(join(folder, oldest)).catch(() => null));
  if (!waiting || waiting.mtimeMs > printedAt) return null;
  return reportedError(await readFile(archiveOutputFile(config), 'utf8')) ?? null;
}

/** Null: WAL is archived. */
export async function archiverProblem(
  task: Task,
  config: Config,
  tool: PgBackRest,
): Promise<string | null> {
  using session = localSession(task, config);
  const [mode] = await session.query(MODE, DEFAULT_LOGIN_MS);
  if (mode?.running !== 'off') return await lastingFailure(task, config, tool, session);
  // No entry: the daemon has not yet written its default.
  return /^(off?|f(alse)?|no?|0)$/.test(mode.configured ?? 'on')
    ? 'archive_mode is off; remove the setting that turns it off, and run tenurectl restart with --pending'
    : RESTART_PENDING;
}

/** The archiver pauses for a minute after a failure. It is woken, so that a repair counts at once. */
async function lastingFailure(
  task: Task,
  config: Config,
  tool: PgBackRest,
  session: Session,
): Promise<string | null> {
  const { clock, signal } = task;
  const [before] = await session.query(FAILURE, DEFAULT_LOGIN_MS);
  if (before === undefined) return null;
  await wakeArchiver(task, config);
  const [last] = await pollUntil(
    clock,
    { limitMs: RETRY_MS, everyMs: POLL_MS, waitFirst: true, signal },
    () => session.query(FAILURE, DEFAULT_LOGIN_MS),
    // The first of these failures may be of a run that began before the repair.
    ([now]) => now === undefined || Number(now.failed_count) >= Number(before.failed_count) + 2,
  );
  if (last === undefined) return null;
  const isCurrent = (await archiveOutputAt(config)) > Number(before.archived_at);
  const output = isCurrent ? await readFile(archiveOutputFile(config), 'utf8') : '';
  const cause = reportedError(output) ?? (output.trim() || "see PostgreSQL's log");
  return `${config.name} cannot archive ${before.last_failed_wal}: ${tool.mask(cause)}`;
}

async function wakeArchiver(task: Task, config: Config): Promise<void> {
  const pidFile = await readFile(localPlaces(task, config).postmasterPid, 'utf8');
  const postmaster = Number.parseInt(pidFile, 10);
  const archiver = allProcesses().find(
    ({ pid, parent }) =>
      parent === postmaster && /^postgres: (\S+: )?archiver( |$)/.test(processTitle(pid)),
  );
  if (archiver !== undefined) signalProcess(archiver, 'SIGUSR1');
}
