/**
 * Where a clone is built, and how it takes the data directory's place (S7, S8): beside it, in the
 * state directory, and then by two renames; inside of one that cannot be renamed, and then entry by
 * entry; or in place where parts of it lie elsewhere, and where there is nothing to keep.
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
  rm,
  rmdir,
  stat,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { exists, isMissing, makePrivateFolder, syncFolder } from '../../base/files.ts';
import type { Log } from '../../base/log/log.ts';
import type { Places } from '../options.ts';
import { PostgresError } from '../postgres.ts';
import { isIncarnation, type Markers, type WorkMarker } from './markers.ts';
import { isMountPoint, mountBelow, onOneMount } from './mounts.ts';
import { emptyParts } from './tablespaces.ts';

const COPY = 'clone.';
const OLD = 'old.';
/** A copy inside of the data directory whose entries are moving up. */
const RISING = 'rising.';

/** Real path of the data directory, which may not exist: what has to be renamed. */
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
 * A folder for the copy: inside of the data directory if that cannot be renamed, as a mount point, or one that lies
 * on another file system than the state directory. Null: parts of it lie elsewhere, or there is nothing in it to keep, and
 * it is filled in place.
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
 * Whether the data directory can change places with one in the state directory. Two volumes of containers may
 * be on one device, and nothing can be renamed from one into the other; nor in a folder that belongs to root.
 */
export async function canBeRenamed(dataDir: string, stateDir: string): Promise<boolean> {
  const parent = dirname(dataDir);
  const [from, to] = await Promise.all([stat(stateDir), stat(parent)]);
  if (from.dev !== to.dev || (await isMountPoint(dataDir))) return false;
  if (!(await onOneMount(await realpath(stateDir), parent))) return false;
  return await access(parent, constants.W_OK).then(
    () => true,
    () => false,
  );
}

/** pg_basebackup writes pg_control last: without it there is no cluster, or half of one. */
async function holdsCluster(folder: string): Promise<boolean> {
  return await exists(join(folder, 'global', 'pg_control'));
}

/**
 * A pg_wal, a folder or a file that is mounted into the data directory can neither be emptied away nor replaced.
 * @throws PostgresError there is one; nothing was touched
 */
export async function refuseMounts(places: Places): Promise<void> {
  const mounted = await mountBelow(await realDataDir(places));
  if (mounted === null) return;
  throw new PostgresError(
    `clone: ${mounted} is a mount point inside of the data directory and cannot be replaced: mount it elsewhere and link to it`,
  );
}

/** Tablespaces and a linked pg_wal would be written by the copy while the old ones are still there. */
export async function hasExternalDirectories(dataDir: string): Promise<boolean> {
  const wal = await lstat(join(dataDir, 'pg_wal')).catch(() => null);
  if (wal?.isSymbolicLink()) return true;
  return (await readdir(join(dataDir, 'pg_tblspc')).catch(() => [])).length > 0;
}

/**
 * Empties the data directory, and what belongs to it elsewhere, without removing the folder itself. Where pg_wal leads
 * people may keep other things too, such as the archive.
 */
export async function emptyInPlace(places: Places): Promise<void> {
  const dataDir = await realDataDir(places);
  await mkdir(dataDir, { recursive: true, mode: 0o700 });
  const wal = join(dataDir, 'pg_wal');
  if ((await lstat(wal).catch(() => null))?.isSymbolicLink()) {
    await emptyParts([join(wal, '.')]);
    // Of a fresh file system: pg_basebackup wants a folder with nothing in it.
    await rmdir(join(wal, 'lost+found')).catch(() => undefined);
  }
  const tablespaces = join(dataDir, 'pg_tblspc');
  for (const name of await readdir(tablespaces).catch(() => [])) {
    const target = await readlink(join(tablespaces, name)).catch(() => null);
    if (target === null) continue;
    const versions = (await readdir(target).catch(() => [])).filter((entry) =>
      /^PG_\d+_\d+$/.test(entry),
    );
    for (const entry of versions) await rm(join(target, entry), { recursive: true, force: true });
  }
  await emptyFolder(dataDir);
}

/** Empties the data directory alone: what it links to elsewhere stays. */
export async function emptyWithoutLinks(places: Places): Promise<void> {
  await emptyFolder(await realDataDir(places));
}

async function emptyFolder(path: string): Promise<void> {
  for (const name of await readdir(path))
    await rm(join(path, name), { recursive: true, force: true });
}

/**
 * The complete copy takes the place of the data directory. The marker says so before the first
 * rename, so that a crash between the two is finished by {@link finishSwap}.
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

/** Also of a former agent, at the start of this one. */
export async function finishSwap(
  places: Places,
  markers: Markers,
  marker: WorkMarker,
): Promise<void> {
  const dataDir = await realDataDir(places);
  const { folder } = marker;
  if (folder !== null && dirname(folder) === dataDir) {
    await exchange(dataDir, basename(folder).slice(COPY.length));
  } else if (folder !== null && (await exists(folder))) {
    if (await exists(dataDir)) {
      await rename(dataDir, join(places.stateDir, `${OLD}${basename(folder).slice(COPY.length)}`));
    }
    await rename(folder, dataDir);
    await syncFolder(dirname(dataDir));
    await syncFolder(places.stateDir);
  }
  if (marker.incarnation !== null) await markers.setIncarnation(marker.incarnation);
  await markers.end();
}

/**
 * The marker of an exchange inside of the data directory whose own marker is lost, as when the state directory was
 * in a container that is no more. The folders say as much: entries only make room for a complete copy. Null: there
 * is no such exchange.
 */
export async function lostMarker(places: Places): Promise<WorkMarker | null> {
  const dataDir = await realDataDir(places);
  if (await exists(join(dataDir, 'global'))) return null;
  const names = await readdir(dataDir).catch((error: unknown) => {
    if (isMissing(error)) return [];
    throw error;
  });
  for (const name of names.filter(isOurs)) {
    const incarnation = name.slice(name.indexOf('.') + 1);
    const complete =
      name.startsWith(RISING) ||
      (name.startsWith(COPY) && (await holdsCluster(join(dataDir, `${OLD}${incarnation}`))));
    if (!complete || !(await holdsCluster(join(dataDir, name)))) continue;
    return {
      kind: 'clone',
      startedAt: (await stat(join(dataDir, name))).birthtime.toISOString(),
      from: null,
      folder: join(dataDir, `${COPY}${incarnation}`),
      swapping: true,
      incarnation,
      replaces: null,
    };
  }
  return null;
}

/**
 * The entries of the data directory make room, then those of the copy move up. A crash in either half is
 * followed by the rest of it: the second has begun when the copy has its other name. `global` is the first
 * to go and the last to come, so that nobody can start what is there in between.
 */
async function exchange(dataDir: string, id: string): Promise<void> {
  const [copy, old, rising] = [COPY, OLD, RISING].map((prefix) =>
    join(dataDir, `${prefix}${id}`),
  ) as [string, string, string];
  if (await exists(copy)) {
    await mkdir(old, { recursive: true, mode: 0o700 });
    await moveEntries(dataDir, old, 'first');
    await rename(copy, rising);
    await syncFolder(dataDir);
  }
  if (await exists(rising)) {
    await moveEntries(rising, dataDir, 'last');
    // The source's own lost+found or leftovers stay in it: they are removed with ours, which may take minutes.
    await rmdir(rising).catch(() => undefined);
    await syncFolder(dataDir);
  }
}

async function moveEntries(from: string, to: string, global: 'first' | 'last'): Promise<void> {
  const names = (await readdir(from)).filter((name) => name !== 'global' && !isAside(name));
  const order = global === 'first' ? ['global', ...names] : [...names, 'global'];
  for (const name of order) {
    if (name === 'global') await syncFolder(to);
    if (await exists(join(from, name))) await rename(join(from, name), join(to, name));
  }
  await syncFolder(to);
  await syncFolder(from);
}

/** No part of a cluster: what a file system has at its root, and folders of ours. */
export function isAside(name: string): boolean {
  return name === 'lost+found' || isOurs(name);
}

/**
 * Removes copies that were not finished and directories that were replaced. Takes its time. Only
 * what has a name of our making: tenure.state_dir may be a folder that people keep things in. A cluster
 * inside of a data directory that is none itself may be all that there is: it stays (S7).
 */
export async function removeLeftovers(
  places: Places,
  keep: string | null,
  log: Log,
): Promise<void> {
  const bare = !(await exists(join(places.dataDir, 'global')));
  for (const folder of [places.stateDir, places.dataDir]) {
    const entries = await readdir(folder, { withFileTypes: true }).catch((error: unknown) => {
      if (isMissing(error)) return [];
      throw error;
    });
    for (const entry of entries) {
      const path = join(folder, entry.name);
      if (!entry.isDirectory() || !isOurs(entry.name) || path === keep) continue;
      if (bare && folder === places.dataDir && (await holdsCluster(path))) continue;
      log('info', `removing ${path}`);
      await rm(path, { recursive: true, force: true });
    }
  }
}

function isOurs(name: string): boolean {
  return [COPY, OLD, RISING].some(
    (prefix) => name.startsWith(prefix) && isIncarnation(name.slice(prefix.length)),
  );
}
