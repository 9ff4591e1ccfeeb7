/** A test restore: restores a backup into a scratch directory, replays the archive and queries each database. */
import { rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { backupFolder, stanzaOf } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import type { Backup } from './catalog.ts';
import type { Connect } from './isolated-server.ts';
import { PgBackRest, sectionOf } from './pgbackrest.ts';
import { planRecovery, QUERY_MS, replay, restoreFiles } from './recover.ts';
import type { Task } from './task.ts';

/** The live server may share the disk, so the smaller of these is left free. */
const RESERVE = { bytes: 2 * 1024 ** 3, share: 0.05 };
const DISK_CHECK_MS = 1000;

function scratchFolder(config: Config): string {
  const parent = sectionOf(config).verify_dir ?? backupFolder(config);
  return join(parent, `verify-${stanzaOf(config)}-${config.name}`);
}

export async function removeScratch(config: Config): Promise<void> {
  await rm(scratchFolder(config), { recursive: true, force: true, maxRetries: 5 });
}

export async function verifyBackup(outer: Task, config: Config, label?: string): Promise<Backup> {
  const folder = scratchFolder(config);
  const dataDir = join(folder, 'data');
  const stop = new AbortController();
  const task = { ...outer, signal: AbortSignal.any([outer.signal, stop.signal]) };
  await removeScratch(config);
  try {
    // Not the live configuration: a restore empties the spool of asynchronous archiving.
    const plan = await planRecovery(
      task,
      config,
      await PgBackRest.open(config, folder),
      { kind: 'end' },
      label,
    );
    await requireRoom(folder, plan.backup.databaseBytes);
    watchRoom(task, folder).catch((error: unknown) => stop.abort(error));
    await restoreFiles(task, plan, dataDir, join(folder, 'tablespaces'));
    await replay(task, plan, {
      dataDir,
      folder,
      allowTablespace: async ({ location }) => {
        throw new Error(
          `a tablespace was created in ${location} after backup ${plan.backup.label} began, and replaying that would overwrite the live one; take a new backup`,
        );
      },
      work: (connect) => queryDatabases(task, connect, config.postgresql.database),
    });
    return plan.backup;
  } finally {
    stop.abort();
    await removeScratch(config);
  }
}

async function requireRoom(folder: string, bytes: number): Promise<void> {
  const { bavail, blocks, bsize } = await statfs(folder);
  const missing = bytes + Math.min(RESERVE.bytes, blocks * bsize * RESERVE.share) - bavail * bsize;
  if (missing > 0)
    throw new Error(
      `${folder} needs at least ${Math.ceil(missing / 1024 ** 2)} MB more free space; set tenure.backup.verify_dir`,
    );
}

async function watchRoom({ clock, signal }: Task, folder: string): Promise<void> {
  while (!signal.aborted) {
    await requireRoom(folder, 0);
    await clock.wait(DISK_CHECK_MS, signal);
  }
}

async function queryDatabases(task: Task, connect: Connect, first: string): Promise<void> {
  task.progress('querying the databases');
  // A limit of -2 marks a database whose DROP was interrupted.
  const sql = 'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2';
  for (const { datname } of await connect(first, (session) => session.query(sql, QUERY_MS)))
    await connect(String(datname), (session) =>
      session.query('SELECT count(*) FROM pg_class', QUERY_MS),
    );
}
