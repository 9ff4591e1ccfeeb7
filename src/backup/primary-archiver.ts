/** Compares the repository with what the primary's archiver claims to have stored. Runs on the primary. */

import { stat } from 'node:fs/promises';
import { pollUntil } from '../base/wait.ts';
import type { Config } from '../config/config.ts';
import { DEFAULT_LOGIN_MS, type Session } from '../postgres/sql/session.ts';
import { type Database, requireCatalog, timelineOf } from './catalog.ts';
import { localSession } from './local-server.ts';
import { type PgBackRest, sectionOf } from './pgbackrest.ts';
import type { Kind } from './state.ts';
import type { Task } from './task.ts';

/** A backup goes on without an answer, because pgBackRest waits for the archiver itself. */
const PROBE_MS = { backup: 10_000, verify: 60_000 };
const COPY_WAIT = { limitMs: 45_000, everyMs: 5000 };
/** PostgreSQL's archiver pauses for a minute after this many failures. */
const TRIES = 3;

export interface Archiver {
  readonly timeline: number;
  /** The last segment of this timeline that it reported as archived. */
  readonly segment: string | null;
  /** That happened under the present settings. */
  readonly isSinceReload: boolean;
  /** When that happened, epoch ms. */
  readonly archivedAt?: number;
  readonly failures: number;
  readonly failedFile: string | null;
}

async function archiverOf(session: Session): Promise<Archiver> {
  const [row] = await session.query(
    `SELECT pg_walfile_name(pg_current_wal_lsn()) AS current, last_archived_wal, last_failed_wal,
       failed_count, last_archived_time > pg_conf_load_time() AS recent,
       extract(epoch FROM last_archived_time) * 1000 AS archived_at FROM pg_stat_archiver`,
    DEFAULT_LOGIN_MS,
  );
  const timeline = timelineOf(String(row?.current));
  // A backup history file is archived after the segment that it is named for.
  const segment = /^(\w{24})(?:\.\w{8}\.backup)?$/.exec(row?.last_archived_wal ?? '')?.[1];
  return {
    timeline,
    segment: segment !== undefined && timelineOf(segment) === timeline ? segment : null,
    isSinceReload: row?.recent === 't',
    archivedAt: Number(row?.archived_at),
    failures: Number(row?.failed_count),
    failedFile: row?.last_failed_wal ?? null,
  };
}

export async function readArchiver(task: Task, config: Config): Promise<Archiver> {
  using session = localSession(task, config);
  return await archiverOf(session);
}

async function probeArchiver(task: Task, config: Config, job: Kind): Promise<Archiver | null> {
  using session = localSession(task, config);
  return await probe(task, session, job);
}

/** @param catalog read after `archiver` */
export function missingFromRepository(
  { segment }: Archiver,
  { archive }: Database,
  stanza: string,
): string | null {
  if (segment === null || segment <= (archive?.lastSegment ?? '')) return null;
  const end = archive === null ? 'has no WAL' : `ends at ${archive.lastSegment}`;
  return `the primary reports WAL file ${segment} as archived, but stanza ${stanza} ${end}: archive_command succeeds without storing the files in this repository, or they were removed`;
}

export function foreignTimeline({ timeline }: Archiver, { archive }: Database): string | null {
  const newest = archive === null ? 0 : timelineOf(archive.lastSegment);
  if (newest <= timeline) return null;
  return `the archive has timeline ${newest}, but the primary is on timeline ${timeline}: another server has archived into this stanza, and a restore would follow it`;
}

/**
 * Before a job, switches WAL and checks that a file arrives. Otherwise judges the last archived file.
 * @throws Error the primary's WAL does not reach the repository
 */
export async function requireWalInRepository(
  task: Task,
  config: Config,
  tool: PgBackRest,
  job: Kind | undefined,
): Promise<void> {
  // A file that one of two repositories has missed is copied there later, and a backup waits for that.
  const mayFollow = sectionOf(config).second !== undefined;
  if (mayFollow && job !== 'verify') return;
  const archiver = await (job === undefined
    ? readArchiver(task, config)
    : probeArchiver(task, config, job));
  if (archiver === null || (job === undefined && !archiver.isSinceReload)) return;
  // The repository can change without a reload of PostgreSQL.
  if (job === undefined && Number(archiver.archivedAt) < (await stat(tool.file)).mtimeMs) return;
  const catalog = await pollUntil(
    task.clock,
    { ...COPY_WAIT, signal: task.signal },
    () => requireCatalog(task, tool),
    (found) => !mayFollow || missingFromRepository(archiver, found, tool.stanza) === null,
  );
  const fault =
    missingFromRepository(archiver, catalog, tool.stanza) ??
    (job === 'verify' ? foreignTimeline(archiver, catalog) : null);
  if (fault !== null) throw new Error(fault);
}

/** Null: nothing was archived, and the job is a backup. */
async function probe(
  { clock, signal }: Task,
  session: Session,
  job: Kind,
): Promise<Archiver | null> {
  const limitMs = job === 'verify' ? PROBE_MS.verify : PROBE_MS.backup;
  const before = await archiverOf(session);
  // Without a new record, pg_switch_wal() does nothing.
  await session.query("SELECT pg_create_restore_point('tenure archive check')", DEFAULT_LOGIN_MS);
  await session.query('SELECT pg_switch_wal()', DEFAULT_LOGIN_MS);
  const hasArchived = ({ segment }: Archiver): boolean => (segment ?? '') > (before.segment ?? '');
  const now = await pollUntil(
    clock,
    { limitMs, waitFirst: true, signal },
    () => archiverOf(session),
    (found) => hasArchived(found) || found.failures - before.failures >= TRIES,
  );
  if (hasArchived(now)) return now;
  if (job !== 'verify') return null;
  throw new Error(
    now.failures > before.failures
      ? `the repository is behind the primary: archive_command fails on ${now.failedFile}; PostgreSQL's log has the error`
      : `the repository is behind the primary: no WAL file was archived in ${limitMs / 1000} s; archive_command is empty, slow or hung`,
  );
}
