/** Opens the WAL archive with the settings that the recovered cluster will have. */

import { mkdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { PgBackRest } from '../../../backup/pgbackrest.ts';
import { stateSchema } from '../../../backup/state.ts';
import { exists, readIfThere } from '../../../base/files.ts';
import type { Tree } from '../../../base/objects.ts';
import { backupFolder, repositoriesOf } from '../../../config/backup.ts';
import { sharedBackup } from '../../../config/cluster-backup.ts';
import { type Config, effectiveSettings } from '../../../config/index.ts';
import { parseJson } from '../../../core/model/input-limits.ts';
import { lastCommitIn } from '../../../machines/recovery/local-wal.ts';
import { runInDataDirectory } from '../../../postgres/archive/commands.ts';
import { restoreFiles, wrapRestoreCommand } from '../../../postgres/archive/restore-wrapper.ts';
import { readSetting } from '../../../postgres/conf/conftext.ts';
import { readWithIncludes } from '../../../postgres/conf/included.ts';
import { historyName } from '../../../postgres/wal/history.ts';
import type { WalSearch } from '../../../postgres/wal/wal-end.ts';
import type { Archive } from './archive.ts';
import { readListing } from './listing.ts';

/** An `archive_command` that only keeps `archive_mode` on. */
const STORES_NOTHING = /^\s*(|:|cd \.|exit 0|(\S*\/)?true)\s*$/;

export interface ArchiveRequest {
  readonly wal: WalSearch;
  /** With the `tenure.backup` that is in force. */
  readonly config: Config;
  readonly dynamic: Tree | null;
  /** The value of `tenure/backup`. */
  readonly backupState: string | undefined;
  readonly onFetch: (name: string) => void;
}

/** Null: the settings name no archive. */
export async function openArchive(request: ArchiveRequest): Promise<Archive | null> {
  const { wal, dynamic, backupState, onFetch } = request;
  const { places, control, clock, timeoutMs: stallMs } = wal;
  const scratch = join(places.stateDir, `recover.${process.pid}`);
  // The daemon's pgbackrest.conf is older than the settings if another survivor has the newest keys.
  const config = { ...request.config, tenure: { ...request.config.tenure, state_dir: scratch } };
  const { settings, server } = effectiveSettings(config, dynamic, { allMembersRunTenure: true });
  const base = await readWithIncludes(places.userConf);
  const own = (name: string): string | null =>
    server.recoveryConf[name] ?? server.parameters[name] ?? readSetting(base, name);
  const command = own('restore_command') ?? server.archiveDefaults?.restore_command;
  const archives =
    !STORES_NOTHING.test(own('archive_command') ?? '') && own('archive_mode') !== 'off';
  if (!command && (!archives || settings.standbyCluster)) return null;
  const hasRepository = config.tenure.backup !== undefined && !settings.standbyCluster;
  const files = restoreFiles(scratch);
  const fetch = async <T>(name: string, read: (path: string) => Promise<T>): Promise<T | null> => {
    if (!command) throw new Error('main.yml has no postgresql.recovery_conf.restore_command');
    const path = join(scratch, name);
    onFetch(name);
    await mkdir(scratch, { recursive: true });
    try {
      for (const one of hasRepository ? repositoriesOf(config) : [])
        await PgBackRest.open(one, backupFolder(one));
      const wrapped = `${wrapRestoreCommand(command, files)}; exit 0`;
      await runInDataDirectory({ places, clock, stallMs }, 'restore_command', wrapped, path);
      const failure = await readIfThere(files.failure);
      if (failure !== null)
        throw new Error(`restore_command fails on ${failure.trim().replace(' ', ': ')}`);
      return (await exists(path)) ? await read(path) : null;
    } finally {
      await rm(scratch, { recursive: true, force: true });
    }
  };
  const list = () =>
    readListing({
      config,
      place: String(config.typedBackup?.repository ?? sharedBackup(dynamic)?.repository),
      system: control.systemIdentifier,
      segmentSize: control.walSegmentSize,
      newest: stateSchema.safeParse(parseJson(backupState ?? '')).data?.newest ?? null,
    });
  return {
    segmentSize: control.walSegmentSize,
    history: (timeline) => fetch(historyName(timeline), (path) => readFile(path, 'utf8')),
    segment: (name) => fetch(name, async (path) => ({ commit: await lastCommitIn(wal, path) })),
    ...(hasRepository && { list }),
  };
}
