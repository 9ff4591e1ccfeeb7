/** The crash recovery that pg_rewind needs before it can read a data directory. */
import { processArguments, signalProcess } from '../../base/proc.ts';
import { removeSignals, writeStandbySignal } from '../conf/files.ts';
import { privateArguments } from '../conf/private-settings.ts';
import { commandEnvironment, runOrThrow } from '../exec/run.ts';
import { localToolLimits } from '../exec/tool-progress.ts';
import { ctlTimeout, type Parts, toolFor } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { waitUntilGone } from '../process/wait-for-exit.ts';
import { dataVersion } from '../sql/connect.ts';

/**
 * Recovery ends with a checkpoint, which would recycle the WAL that pg_rewind reads next. Unlike a failing
 * archive_command, wal_keep_size (here its portable maximum) also keeps archived segments and makes no .ready files.
 */
const KEEP_ALL_WAL = ['wal_keep_size=2097151MB', 'archive_mode=off'];

/** Removes standby.signal, which single-user mode refuses. @throws PostgresError */
export async function recoverKeepingWal(parts: Parts, signal: AbortSignal): Promise<void> {
  const { places, clock } = parts;
  const settings = [`config_file=${places.conf}`, ...KEEP_ALL_WAL].flatMap((one) => ['-c', one]);
  settings.push(...privateArguments(await dataVersion(places)));
  await removeSignals(places);
  await runOrThrow({
    file: await toolFor(parts, 'postgres'),
    args: ['--single', '-D', places.dataDir, ...settings, 'template1'],
    env: commandEnvironment(),
    clock,
    signal,
    ...localToolLimits(parts),
  });
}

/** The previous daemon died before pg_rewind ran: the data directory is intact, and the rewind can be repeated. */
export async function abandonRecovery(parts: Parts): Promise<void> {
  const { postmaster, places, markers, clock, options, log } = parts;
  const found = await postmaster.find();
  if (found.kind === 'alive' && processArguments(found.pid).includes('--single')) {
    signalProcess(found, 'SIGKILL');
    if (!(await waitUntilGone(clock, [found], ctlTimeout(options))))
      throw new PostgresError(`crash recovery (pid ${found.pid}) has not exited after SIGKILL`);
  }
  await writeStandbySignal(places);
  await markers.end();
  log('warning', 'a rewind was interrupted before pg_rewind ran; the data directory is intact');
}
