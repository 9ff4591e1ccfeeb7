/**
 * Chooses where a clone is built, and swaps it in (S7, S8). Normally it is built in the state directory and
 * swapped by two renames. If the data directory cannot be renamed, the clone is built inside it and moved up entry
 * by entry. With external directories, or nothing to keep, it is built in place.
 */

import { constants } from 'node:fs';
import {
  access,
  lstat,
  mkdir,
  readdir,
  readlink,
  realpath,
  rename,
  rmdir,
  stat,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import { messageOf } from '../../base/errors.ts';
import {
  entriesOf,
  exists,
  isMissing,
  makePrivateFolder,
  removeIfThere,
  syncFolder,
  unlessMissing,
} from '../../base/files.ts';
import type { Log } from '../../base/log/log.ts';
import { removeTree } from '../../base/remove-tree.ts';
import type { Places } from '../options.ts';
import { PostgresError } from '../postgres.ts';
import { isIncarnation, type Markers, type WorkMarker } from './markers.ts';
import { isMountPoint, mountBelow, onOneMount, renameRefusal } from './mounts.ts';
import { removePostgresFiles } from './tablespaces.ts';

const COPY = 'clone.';
const OLD = 'old.';
/** In place of `old.`, for data that a repair keeps. */
const KEPT = 'damaged.';
/** Prefix of a copy inside the data directory whose entries are being moved up. */
const MOVING_UP = 'rising.';

/** The real path of the data directory, which need not exist. */
export async function realDataDir(places: Places): Promise<string> {
  try {
    return await realpath(places.dataDir);
  } catch (error) {
    if (!isMissing(error)) throw error;
    const parent = await realpath(dirname(places.dataDir)).catch(() => dirname(places.dataDir));
    return join(parent, basename(places.dataDir));
  }
}

/**
 * Chooses a directory for the copy: in the state directory, or inside a data directory that cannot be renamed.
 * Null means cloning in place, because there are external directories or there is nothing to keep.
 */
export async function folderForCopy(places: Places, incarnation: string): Promise<string | null> {
  await makePrivateFolder(places.stateDir);
  const dataDir = await realDataDir(places);
  if (await hasExternalDirectories(dataDir)) return null;
  const name = `${COPY}${incarnation}`;
  if (await canBeRenamed(dataDir, places.stateDir)) return join(places.stateDir, name);
  return (await holdsCluster(dataDir)) ? join(dataDir, name) : null;
}

/**
 * Whether the data directory can be renamed into the state directory. Container volumes may share a device and
 * still forbid that, as does a parent directory that is not writable.
 */
export async function canBeRenamed(dataDir: string, stateDir: string): Promise<boolean> {
  const parent = dirname(dataDir);
  const [from, to] = await Promise.all([stat(stateDir), stat(parent)]);
  if (from.dev !== to.dev || (await isMountPoint(dataDir))) return false;
  if (!(await onOneMount(await realpath(stateDir), parent))) return false;
  if ((await renameRefusal(dataDir, stateDir)) !== null) return false;
  return await succeeds(access(parent, constants.W_OK));
}

/** pg_basebackup writes pg_control last, so a partial copy lacks it. */
async function holdsCluster(folder: string): Promise<boolean> {
  return await exists(join(folder, 'global', 'pg_control'));
}

/**
 * A mount point inside the data directory can be neither removed nor replaced.
 * @throws PostgresError if there is one; nothing was changed
 */
export async function refuseMounts(places: Places): Promise<void> {
  const mounted = await mountBelow(await realDataDir(places));
  if (mounted === null) return;
  throw new PostgresError(
    `clone: ${mounted} is a mount point inside of the data directory and cannot be replaced: mount it elsewhere and link to it`,
  );
}

/** A clone would write to tablespaces and a linked pg_wal while the old data is still in them. */
export async function hasExternalDirectories(dataDir: string): Promise<boolean> {
  const wal = await lstat(join(dataDir, 'pg_wal')).catch(() => null);
  if (wal?.isSymbolicLink()) return true;
  return (await readdir(join(dataDir, 'pg_tblspc')).catch(() => [])).length > 0;
}

/**
 * Empties the data directory and its external directories. Other files in a linked pg_wal, such as an archive,
 * stay.
 */
export async function emptyInPlace(places: Places): Promise<void> {
  const dataDir = await realDataDir(places);
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const wal = join(dataDir, 'pg_wal');
  if ((await lstat(wal).catch(() => null))?.isSymbolicLink()) {
    await removePostgresFiles([join(wal, '.')]);
    // A new file system has lost+found, and pg_basebackup needs an empty directory.
    await rmdir(join(wal, 'lost+found')).catch(() => undefined);
  }
  const tablespaces = join(dataDir, 'pg_tblspc');
  for (const name of await readdir(tablespaces).catch(() => [])) {
    const target = await readlink(join(tablespaces, name)).catch(() => null);
    if (target === null) continue;
    const versions = (await readdir(target).catch(() => [])).filter((entry) =>
      /^PG_\d+_\d+$/.test(entry),
    );
    for (const entry of versions) await removeTree(join(target, entry));
  }
  await emptyFolder(dataDir);
}

/** Empties the data directory alone: what it links to elsewhere stays. */
export async function emptyWithoutLinks(places: Places): Promise<void> {
  await emptyFolder(await realDataDir(places));
}

async function emptyFolder(path: string): Promise<void> {
  for (const name of await readdir(path)) await removeTree(join(path, name));
}

/**
 * Replaces the data directory with the complete copy. The marker is written first, so that {@link finishSwap} can
 * complete the swap after a crash.
 */
export async function swapIn(
  places: Places,
  markers: Markers,
  marker: WorkMarker,
  folder: string,
): Promise<void> {
  await markers.begin({ ...marker, folder, swapping: true });
  await finishSwap(places, markers, { ...marker, folder, swapping: true });
}

/** A rename failed, and the former data are complete and in their place. */
class SwapUndone extends PostgresError {
  constructor(dataDir: string, cause: unknown) {
    super(
      `clone: the copy cannot replace ${dataDir} (${messageOf(cause)}); the data directory is unchanged`,
    );
  }
}

/**
 * Completes a swap, including one that a previous run of the daemon began.
 * @throws PostgresError a rename failed. The clone is given up if the former data are intact, so that they can run.
 */
export async function finishSwap(
  places: Places,
  markers: Markers,
  marker: WorkMarker,
): Promise<void> {
  const dataDir = await realDataDir(places);
  const { folder } = marker;
  const oldPrefix = marker.keepsOld ? KEPT : OLD;
  try {
    if (folder !== null && dirname(folder) === dataDir)
      await exchange(dataDir, basename(folder).slice(COPY.length), oldPrefix);
    else if (folder !== null && (await exists(folder))) await replace(dataDir, folder, oldPrefix);
  } catch (error) {
    if (error instanceof SwapUndone) await markers.abandon(marker);
    throw error;
  }
  if (marker.incarnation !== null) await markers.setIncarnation(marker.incarnation);
  await markers.end();
}

/** Renames the data directory into the directory that holds the copy, and the copy into its place. */
async function replace(dataDir: string, copy: string, oldPrefix: string): Promise<void> {
  const old = join(dirname(copy), `${oldPrefix}${basename(copy).slice(COPY.length)}`);
  try {
    if (await exists(dataDir)) await rename(dataDir, old);
    await rename(copy, dataDir);
  } catch (error) {
    if (!(await exists(dataDir))) {
      if (!(await exists(old))) throw error;
      await rename(old, dataDir);
    }
    throw new SwapUndone(dataDir, error);
  } finally {
    await syncFolder(dirname(dataDir));
    await syncFolder(dirname(copy));
  }
}

/**
 * Reconstructs the marker of an interrupted swap inside the data directory after the state directory was lost, as
 * with a container. The directories suffice, because entries are moved only once the copy is complete. Returns
 * null if there is no such swap.
 */
export async function lostMarker(places: Places): Promise<WorkMarker | null> {
  const dataDir = await realDataDir(places);
  if (await exists(join(dataDir, 'global'))) return null;
  const names = await entriesOf(dataDir);
  for (const name of names.filter(isWorkDirectory)) {
    const incarnation = name.slice(name.indexOf('.') + 1);
    const keepsOld = names.includes(`${KEPT}${incarnation}`);
    const old = join(dataDir, `${keepsOld ? KEPT : OLD}${incarnation}`);
    const complete =
      name.startsWith(MOVING_UP) || (name.startsWith(COPY) && (await holdsCluster(old)));
    if (!complete || !(await holdsCluster(join(dataDir, name)))) continue;
    return {
      kind: 'clone',
      startedAt: (await stat(join(dataDir, name))).birthtime.toISOString(),
      from: null,
      folder: join(dataDir, `${COPY}${incarnation}`),
      swapping: true,
      incarnation,
      replaces: null,
      ...(keepsOld && { keepsOld }),
    };
  }
  return null;
}

/**
 * Moves the old entries out, renames the copy, and moves its entries up. After a crash, the copy's name shows
 * which half to resume. `global` leaves first and arrives last, so that PostgreSQL cannot start in between.
 */
async function exchange(dataDir: string, id: string, oldPrefix: string): Promise<void> {
  const [copy, old, rising] = [COPY, oldPrefix, MOVING_UP].map((prefix) =>
    join(dataDir, `${prefix}${id}`),
  ) as [string, string, string];
  if (await exists(copy)) {
    await mkdir(old, { recursive: true, mode: 0o700 });
    await vacate(dataDir, old);
    await rename(copy, rising);
    await syncFolder(dataDir);
  }
  if (await exists(rising)) {
    await moveEntries(rising, dataDir, 'last');
    // The source's lost+found and leftovers stay here for `removeLeftovers`, as deleting may take minutes.
    await rmdir(rising).catch(() => undefined);
    await syncFolder(dataDir);
  }
}

/** Moves the former entries into `old`. Those in a lower layer of an overlayfs cannot be moved, and are deleted last. */
async function vacate(dataDir: string, old: string): Promise<void> {
  const unmovable: string[] = [];
  try {
    await moveEntries(dataDir, old, 'first', (from, to) =>
      rename(from, to).catch((error: NodeJS.ErrnoException) => {
        if (error.code !== 'EXDEV') throw error;
        unmovable.push(from);
      }),
    );
  } catch (error) {
    if (!(await holdsCluster(dataDir)) && !(await holdsCluster(old))) throw error;
    await moveEntries(old, dataDir, 'last');
    throw new SwapUndone(dataDir, error);
  }
  if (unmovable.length === 0) return;
  // Without pg_control, what remains is neither started nor moved back.
  for (const root of [dataDir, old]) await removeIfThere(join(root, 'global', 'pg_control'));
  for (const path of unmovable) await removeTree(path);
}

async function moveEntries(
  from: string,
  to: string,
  global: 'first' | 'last',
  move: (from: string, to: string) => Promise<void> = rename,
): Promise<void> {
  const names = (await readdir(from)).filter(
    (name) => name !== 'global' && !isNonClusterEntry(name),
  );
  const order = global === 'first' ? ['global', ...names] : [...names, 'global'];
  for (const name of order) {
    if (name === 'global') await syncFolder(to);
    if (await exists(join(from, name))) await move(join(from, name), join(to, name));
  }
  await syncFolder(to);
  await syncFolder(from);
}

/** Whether the entry is lost+found or one of Tenure's directories, rather than part of a cluster. */
export function isNonClusterEntry(name: string): boolean {
  return name === 'lost+found' || isWorkDirectory(name) || isKeptData(name);
}

/**
 * Removes unfinished copies and replaced directories, which may be slow. Only names that Tenure generates are
 * removed, because tenure.state_dir may hold other files. A cluster inside an otherwise unusable data directory
 * stays, since it may be the only copy (S7).
 */
export async function removeLeftovers(places: Places, log: Log): Promise<void> {
  const bare = !(await exists(join(places.dataDir, 'global')));
  for (const folder of [places.stateDir, places.dataDir]) {
    const entries = await readdir(folder, { withFileTypes: true }).catch(unlessMissing);
    for (const entry of entries ?? []) {
      const path = join(folder, entry.name);
      if (!entry.isDirectory() || !isWorkDirectory(entry.name)) continue;
      if (bare && folder === places.dataDir && (await holdsCluster(path))) continue;
      log('info', `removing ${path}`);
      await removeTree(path);
    }
  }
}

function isWorkDirectory(name: string): boolean {
  return [COPY, OLD, MOVING_UP].some((prefix) => isGenerated(name, prefix));
}

export function isKeptData(name: string): boolean {
  return isGenerated(name, KEPT);
}

function isGenerated(name: string, prefix: string): boolean {
  return name.startsWith(prefix) && isIncarnation(name.slice(prefix.length));
}
