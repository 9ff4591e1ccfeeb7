/** pg_rewind and the WAL archive: reading from it, and the archive status of the WAL that a rewind leaves. */
import { readdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  createEmpty,
  exists,
  fileMode,
  readIfThere,
  syncFolder,
  writeAtomically,
} from '../../base/files.ts';
import { settingLine, withoutRecoverySettings } from '../conf/conftext.ts';
import { runOrThrow } from '../exec/run.ts';
import { localToolLimits } from '../exec/tool-progress.ts';
import { type Parts, readControl, toolFor } from '../parts.ts';
import { dataVersion } from '../sql/connect.ts';
import { recoveryTimeline } from '../wal/controlfile.ts';

/** A setting as PostgreSQL resolves it, whichever configuration file has it. @throws PostgresError */
export async function effectiveSetting(parts: Parts, name: string): Promise<string> {
  const { places, clock } = parts;
  const { stdout } = await runOrThrow({
    file: await toolFor(parts, 'postgres'),
    args: ['-C', name, '-D', places.dataDir, `--config-file=${places.conf}`],
    clock,
    ...localToolLimits(parts),
  });
  return stdout.trim();
}

/**
 * Before version 15 pg_rewind reads restore_command only from the data directory. Where the configuration is
 * elsewhere, the command is put into postgresql.auto.conf while `rewind` runs.
 */
export async function withRestoreCommand<T>(
  { places }: Parts,
  command: string,
  rewind: () => Promise<T>,
): Promise<T> {
  const main = join(places.dataDir, 'postgresql.conf');
  if (command === '' || main === places.conf || (await dataVersion(places)) >= 15)
    return await rewind();
  const auto = join(places.dataDir, 'postgresql.auto.conf');
  const mode = await fileMode(places.dataDir);
  const setRecovery = async (line: string): Promise<void> => {
    const others = withoutRecoverySettings((await readIfThere(auto)) ?? '');
    await writeAtomically(auto, line + others, mode);
  };
  if (!(await exists(main))) await createEmpty(main, mode);
  await setRecovery(`${settingLine('restore_command', command)}\n`);
  try {
    return await rewind();
  } finally {
    await setRecovery('');
    if ((await readIfThere(main)) === '') await rm(main);
  }
}

/**
 * pg_rewind replaces archive_status with the source's. The source archives its own WAL, so those files become
 * .done, as streamed WAL does. So do segments of other timelines without a status: they may be incomplete or
 * hold discarded records, and a later checkpoint would queue them for the archive. The discarded timeline can have a
 * higher number than the source's, as after a drill.
 * @param archiveMode with `always`, a standby archives the source's WAL as well
 */
export async function resetArchiveStatus(parts: Parts, archiveMode: string): Promise<void> {
  const { places } = parts;
  const folder = join(places.wal, 'archive_status');
  if (!(await exists(folder))) return;
  const current = recoveryTimeline(await readControl(parts));
  const statuses = new Set(await readdir(folder));
  const mode = await fileMode(places.dataDir);
  for (const name of await readdir(places.wal)) {
    const done = join(folder, `${name}.done`);
    const timeline = /^([0-9A-F]{8})[0-9A-F]{16}$/.exec(name)?.[1];
    if (statuses.has(`${name}.ready`)) {
      if (archiveMode !== 'always') await rename(join(folder, `${name}.ready`), done);
    } else if (timeline !== undefined && Number.parseInt(timeline, 16) !== current) {
      await writeFile(done, '', { mode });
    }
  }
  await syncFolder(folder);
}
