/** Gives the converted cluster what pg_upgrade leaves behind: the timeline, and the member's own files. */
import { copyFile, link, lstat, mkdir, readdir, readlink, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import { exists, syncFile, syncFolder } from '../base/files.ts';
import { ctlTimeout, readControl } from '../postgres/parts.ts';
import { historyName } from '../postgres/wal/history.ts';
import { workFolder } from './directories.ts';
import type { Conversion } from './pg-upgrade.ts';
import { runIn, toolsIn } from './programs.ts';

const INITDB_FILES = ['postgresql.conf', 'postgresql.auto.conf', 'pg_hba.conf', 'pg_ident.conf'];
const OLD_SERVER_FILE =
  /^(?:postmaster\..*|.*\.signal|(?:backup_label|tablespace_map|backup_manifest).*|current_logfiles|pg_upgrade_output\.d)$/;

/**
 * pg_upgrade starts the new cluster on timeline 1. An archive that holds the old history files would then mislead its
 * standbys, and the timelines in etcd would be ahead of it. So it continues the old timeline, at a later LSN.
 * @throws Error the result is not a cleanly stopped cluster on that timeline
 */
export async function continueTimeline(
  conversion: Conversion,
  old: string,
  timeline: number,
): Promise<void> {
  const { parts, dataDir, folder, version, newBinDir } = conversion;
  const tools = toolsIn(parts, newBinDir);
  if (timeline > 1) {
    const firstSegment = `${historyName(timeline).slice(0, 8)}${'1'.padStart(16, '0')}`;
    const run = (tool: 'pg_resetwal' | 'postgres', ...args: string[]): Promise<unknown> =>
      runIn(conversion, workFolder(dataDir), { file: tools.find(tool, version), args });
    await run('pg_resetwal', '-l', firstSegment, '-D', folder);
    for (const name of await readdir(join(old, 'pg_wal')))
      if (name.endsWith('.history') && name <= historyName(timeline))
        await copyDurably(join(old, 'pg_wal', name), join(folder, 'pg_wal', name));
    // pg_resetwal records wal_level=minimal, with which the cluster could not start as a standby.
    await run('postgres', '--single', '-D', folder, '-c', 'shared_preload_libraries=', 'template1');
  }
  const control = await readControl({ ...parts, tools }, folder, ctlTimeout(parts.options));
  if (control.state !== 'shut down' || control.timeline !== timeline)
    throw new Error(`the new cluster is "${control.state}" on timeline ${control.timeline}`);
}

/** Configuration files, certificates, logs, and whatever else the operator keeps in the data directory. */
export async function carryOverFiles(old: string, folder: string): Promise<void> {
  for (const name of INITDB_FILES) await rm(join(folder, name), { force: true });
  for (const name of await readdir(old)) {
    const [from, to] = [join(old, name), join(folder, name)];
    if (OLD_SERVER_FILE.test(name) || (await exists(to))) continue;
    // The daemon changes some of these files in place, and the old ones are needed if the upgrade is undone.
    if ((await lstat(from)).isFile()) await copyDurably(from, to);
    else await linkTree(from, to);
  }
  await syncFolder(folder);
}

async function copyDurably(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await syncFile(to);
}

/** Hard links take no time or space, whatever the size of a log directory. */
async function linkTree(from: string, to: string): Promise<void> {
  const entry = await lstat(from);
  if (entry.isSymbolicLink()) await symlink(await readlink(from), to);
  // The kernel may forbid a link to another user's file.
  else if (entry.isFile()) await link(from, to).catch(() => copyDurably(from, to));
  else if (entry.isDirectory()) {
    await mkdir(to, { mode: entry.mode });
    for (const name of await readdir(from)) await linkTree(join(from, name), join(to, name));
    await syncFolder(to);
  }
}
