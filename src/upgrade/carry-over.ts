/** Gives the new data directory what pg_upgrade or a clone leaves behind: the timeline, and the member's own files. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { exists } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { readControl } from '../postgres/parts.ts';
import {
  copyDurably,
  copyEntries,
  ownFilesIn,
  saveOwnFiles,
} from '../postgres/provision/own-files.ts';
import { FORK_FILE, slotsOnDisk } from '../postgres/replication/slot-files.ts';
import { historyName } from '../postgres/wal/history.ts';
import { deleteFile, disabledControl } from '../replacement/logged-files.ts';
import { versionFolder, workFolder } from './directories.ts';
import type { Journal } from './journal.ts';
import type { Conversion } from './pg-upgrade.ts';
import { runIn, toolsIn } from './programs.ts';

const INITDB_FILES = ['postgresql.conf', 'postgresql.auto.conf', 'pg_hba.conf', 'pg_ident.conf'];

/**
 * initdb starts the new cluster on timeline 1. An archive that holds the old history files would then mislead its
 * standbys, and the timelines in etcd would be ahead of it. So it continues the old timeline, at a later LSN.
 *
 * This comes before pg_upgrade, which never lowers a timeline. Afterwards it would remove the WAL of the logical slots.
 */
export async function continueTimeline(conversion: Conversion, timeline: number): Promise<void> {
  const { parts, dataDir, folder, version, newBinDir } = conversion;
  if (timeline === 1) return;
  const firstSegment = `${historyName(timeline).slice(0, 8)}${'1'.padStart(16, '0')}`;
  await runIn(conversion, workFolder(dataDir), {
    file: toolsIn(parts, newBinDir).find('pg_resetwal', version),
    args: ['-l', firstSegment, '-D', folder],
  });
}

/**
 * After pg_upgrade, because until then the new cluster's LSN lies before its timeline's start.
 * @throws Error the result is not a cleanly stopped cluster on that timeline
 */
export async function carryOverHistory(
  { parts, folder, newBinDir }: Conversion,
  old: string,
  timeline: number,
): Promise<void> {
  const tools = toolsIn(parts, newBinDir);
  const control = await readControl({ ...parts, tools }, folder);
  if (control.state !== 'shut down' || control.timeline !== timeline)
    throw new Error(`the new cluster is "${control.state}" on timeline ${control.timeline}`);
  for (const name of await readdir(join(old, 'pg_wal')))
    if (name.endsWith('.history') && name <= historyName(timeline))
      await copyDurably(join(old, 'pg_wal', name), join(folder, 'pg_wal', name));
}

/** A consumer that may have been ahead in a failover is still reported after the upgrade. */
export async function carryOverForks(old: string, folder: string): Promise<void> {
  for (const name of await slotsOnDisk(folder)) {
    const file = join('pg_replslot', name, FORK_FILE);
    if (await exists(join(old, file))) await copyDurably(join(old, file), join(folder, file));
  }
}

/** Configuration files, certificates, logs, and whatever else the operator keeps in the data directory. */
export async function carryOverFiles(old: string, folder: string, log: Log): Promise<void> {
  for (const name of INITDB_FILES) await deleteFile(join(folder, name), log);
  await copyEntries(old, folder, await ownFilesIn(old));
}

/** Saves the files of a member that is about to be cloned. */
export async function saveFilesForClone(
  { dataDir, former, target }: Journal,
  log: Log,
): Promise<void> {
  const folder = versionFolder(dataDir, former.version);
  if (!(await exists(disabledControl(folder)))) return;
  // An older version may reject the settings of a newer one, and would then not start.
  const names = (await ownFilesIn(folder)).filter(
    (name) => target.version > former.version || !/^postgresql\.(?:auto\.|base\.)?conf/.test(name),
  );
  await saveOwnFiles(dataDir, folder, names, log);
}
