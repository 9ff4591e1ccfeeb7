/** Runs an isolated PostgreSQL on one of the folders beside the data directory. */
import { join } from 'node:path';
import { withIsolatedServer } from '../backup/isolated-server.ts';
import type { Task } from '../backup/task.ts';
import { createEmpty, fileMode, syncFolder } from '../base/files.ts';
import { controlledSettings } from '../postgres/conf/commandline.ts';
import { readControl } from '../postgres/parts.ts';
import { dataVersion } from '../postgres/sql/connect.ts';
import { deleteFile } from '../replacement/logged-files.ts';
import { killProcessesIn } from '../replacement/processes.ts';
import type { Work } from './record.ts';

/**
 * With archive_mode on, the new timeline's WAL is kept until it can be archived after the switch. Segments are not
 * recycled, because pg_rewind would copy the recycled files to each standby.
 */
export const KEEP_WAL = { archive_mode: 'on', wal_recycle: 'off' };

export function taskOf({ context: { parts }, signal }: Work): Task {
  const warn = (text: string): void => parts.log('warning', text);
  return { clock: parts.clock, signal, progress: () => undefined, warn };
}

/** Leaves the folder without a server, and ready to start as a primary. */
export async function clearServer({ context }: Work, folder: string): Promise<void> {
  await killProcessesIn(context.parts, folder);
  await deleteFile(join(folder, 'postmaster.pid'), context.parts.log);
  for (const name of ['standby.signal', 'recovery.signal'])
    if (await deleteFile(join(folder, name), context.parts.log)) await syncFolder(folder);
}

interface CopyServer {
  readonly folder: string;
  readonly signalFile?: 'standby.signal' | 'recovery.signal';
  readonly overrides?: Readonly<Record<string, string>>;
}

export async function withCopyServer(
  work: Work,
  { folder, signalFile, overrides }: CopyServer,
  use: Parameters<typeof withIsolatedServer>[2],
): Promise<void> {
  const { tools, places, listen, options, configuration } = work.context.parts;
  await clearServer(work, folder);
  if (signalFile) await createEmpty(join(folder, signalFile), await fileMode(folder));
  const identity = { listenAddresses: '', port: listen.port, scope: 'tenure-restore' };
  const { required } = await readControl(work.context.parts, folder);
  const server = {
    postgres: tools.find('postgres', await dataVersion({ ...places, dataDir: folder })),
    dataDir: folder,
    superuser: options.superuser.username,
    port: listen.port,
    settings: controlledSettings(configuration.settings.parameters, identity, required).file,
    overrides: { ...KEEP_WAL, recovery_target_timeline: 'current', ...overrides },
    onLine: () => undefined,
  };
  await withIsolatedServer(taskOf(work), server, use);
}
