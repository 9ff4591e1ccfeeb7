/**
 * Disables the subscriptions in the data that a rollback returns to, before a server can start them. A publisher does
 * not resend what the upgraded cluster has confirmed, so they would skip those rows without an error.
 */
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { exists, fileMode, readIfThere, writeAtomically } from '../base/files.ts';
import { filesIn, isSegment, timelineOf } from '../postgres/archive/wal-files.ts';
import { controlledSettings } from '../postgres/conf/commandline.ts';
import { settingLine } from '../postgres/conf/conftext.ts';
import { readControl } from '../postgres/parts.ts';
import { recoveryTimeline } from '../postgres/wal/controlfile.ts';
import { deleteFile, enable } from '../replacement/logged-files.ts';
import { killProcessesIn } from '../replacement/processes.ts';
import type { Journal } from './journal.ts';
import { toolsIn, type Work } from './programs.ts';
import { runSingleUser } from './single-user.ts';

/** The catalog is shared, so this also reaches the databases that accept no connections, and it fires no trigger. */
const DISABLE = 'UPDATE pg_subscription SET subenabled = false WHERE subenabled RETURNING subname';
const WORKERS = 'max_logical_replication_workers';

/** A failure must not hold up the rollback, so it takes the subscriptions' workers away instead. Can be repeated after a crash. */
export async function disableKeptSubscriptions(
  work: Work,
  folder: string,
  target: Journal['target'],
): Promise<void> {
  const { parts, signal } = work;
  if (!(await exists(folder))) return;
  await killProcessesIn(parts, folder);
  try {
    for (const name of await disableIn(work, folder, target))
      parts.log(
        'warning',
        `disabled the subscription ${name}, because its publisher does not resend what it has sent since the upgrade`,
      );
  } catch (error) {
    signal.throwIfAborted();
    await killProcessesIn(parts, folder);
    const auto = join(folder, 'postgresql.auto.conf');
    const text = `${(await readIfThere(auto)) ?? ''}\n${settingLine(WORKERS, '0')}\n`;
    await writeAtomically(auto, text, await fileMode(folder));
    parts.log(
      'error',
      `cannot disable the subscriptions (${messageOf(error)}), so ${WORKERS} is set to 0 instead; disable them yourself, run ALTER SYSTEM RESET ${WORKERS} on every member, and restart PostgreSQL`,
    );
  }
}

/**
 * Ends the standby's recovery, and writes on its timeline. No other server has written there, because the keeper has
 * the old primary's shutdown checkpoint. @returns the names of the subscriptions
 */
async function disableIn(
  work: Work,
  folder: string,
  { version, binDir }: Journal['target'],
): Promise<string[]> {
  const { parts } = work;
  await enable(folder, parts.log);
  const tools = toolsIn(parts, binDir);
  const control = await readControl({ ...parts, tools }, folder);
  // Unlike a standby, single-user mode would not follow the WAL to a later timeline.
  const segments = (await filesIn(join(folder, 'pg_wal'))).filter(isSegment);
  if (segments.some((name) => timelineOf(name) > recoveryTimeline(control)))
    throw new Error('the kept data have WAL of a timeline that they have not replayed');
  await deleteFile(join(folder, 'standby.signal'), parts.log);
  const identity = { listenAddresses: '', port: parts.listen.port, scope: parts.options.scope };
  const { parameters } = parts.configuration.settings;
  const settings = {
    ...controlledSettings(parameters, identity, control.required).file,
    // The member's files may still have settings of the newer version.
    config_file: '/dev/null',
  };
  const server = { folder, version, binDir, database: 'template1', settings };
  const output = await runSingleUser(work, server, [DISABLE]);
  return [...output.matchAll(/subname = "(.*)"\t/g)].map(([, name = '']) => name);
}
