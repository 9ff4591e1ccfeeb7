/** What the clone of a whole standby site does to a member's files. Each operation can be repeated after a crash. */
import { dirname, join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { entriesOf, exists, makePrivateFolder, readIfThere, syncFolder } from '../base/files.ts';
import type { SiteCopy } from '../core/model/cluster.ts';
import { readVersions, writeVersions } from '../postgres/exec/versions.ts';
import { type Parts, readControl } from '../postgres/parts.ts';
import { readLayout } from '../postgres/provision/layout.ts';
import {
  canBeRenamed,
  emptyInPlace,
  isNonClusterEntry,
  realDataDir,
} from '../postgres/provision/swap.ts';
import { removePostgresFiles } from '../postgres/provision/tablespaces.ts';
import { controlPath } from '../postgres/wal/controlbytes.ts';
import { deleteFile, deleteTree, renameIfThere } from '../replacement/logged-files.ts';
import { expectClone } from '../replacement/member-state.ts';
import { discardAll, obstacleToKeeping } from '../upgrade/directories.ts';
import { presentBinDir } from '../upgrade/programs.ts';
import type { Discards, Former, PresentData } from './site-copy-discards.ts';
import { keptFolderOf } from './site-copy-folder.ts';

const keptFolder = async ({ places }: Parts): Promise<string> =>
  keptFolderOf(await realDataDir(places));

export const keepsData = async (parts: Parts): Promise<boolean> =>
  await exists(controlPath(await keptFolder(parts)));

/** Never rejects. */
export async function presentData(parts: Parts): Promise<PresentData> {
  const { markers, places } = parts;
  try {
    const marker = await markers.read();
    const isIntact =
      marker === null ||
      marker.recovering === true ||
      (marker.folder !== null && marker.replaces === null);
    if (!isIntact) return { known: true, value: null };
    const version = await readIfThere(join(places.dataDir, 'PG_VERSION'));
    if (version === null)
      return (await entriesOf(places.dataDir)).every(isNonClusterEntry)
        ? { known: true, value: null }
        : { known: false, why: `${places.dataDir} has files, but no PG_VERSION` };
    const control = await readControl(parts);
    return { known: true, value: { system: control.systemIdentifier, version: Number(version) } };
  } catch (error) {
    return { known: false, why: messageOf(error) };
  }
}

/** Why the data cannot stay beside their clone, or null. */
export async function whyNotKept({ places }: Parts, bytes: number): Promise<string | null> {
  const dataDir = await realDataDir(places);
  if (!(await canBeRenamed(dataDir, dirname(dataDir)))) return `${dataDir} cannot be renamed`;
  return await obstacleToKeeping(dataDir, bytes, places);
}

/** Leaves an empty data directory that awaits its clone. */
export async function giveUpData(parts: Parts, discards: Discards): Promise<void> {
  const { places, markers, log } = parts;
  const [dataDir, kept] = [await realDataDir(places), await keptFolder(parts)];
  const layout = { ...(await markers.read())?.layout, ...(await readLayout(parts)) };
  if (discards.kept === 'delete') await discardKept(parts);
  if (discards.present === 'move aside') {
    log(
      'warning',
      `keeping the data in ${kept} until the clone that rejoin-site asked for streams`,
    );
    await renameIfThere(dataDir, kept, log);
    await makePrivateFolder(dataDir);
  } else log('warning', 'deleting the data directory, as tenurectl rejoin-site has asked');
  // The marker follows the rename, because it declares whatever is in the data directory incomplete.
  await expectClone(parts, layout);
  await emptyInPlace(places);
  // The data from before an upgrade of this site take room, and a clone needs their tablespaces empty.
  if (!(await keepsData(parts))) await discardAll(dataDir, null, log);
}

/** Makes the next daemon use the programs of the primary site's version. */
export async function useVersion(
  parts: Parts,
  { system, version }: SiteCopy,
  binDir: string,
  former: Former | null,
): Promise<void> {
  if (former?.system === system) return;
  const { stateDir } = parts.places;
  const before = readVersions(stateDir);
  const present = former?.version ?? version;
  await writeVersions(stateDir, {
    current: version,
    binDirs: { [present]: presentBinDir(parts, present), ...before?.binDirs, [version]: binDir },
    formerSystems: [
      ...new Set([...(before?.formerSystems ?? []), ...(former ? [former.system] : [])]),
    ],
  });
}

/** Returns to the former version, and to the kept data if there are any. The data directory must hold no cluster. */
export async function putBack(parts: Parts, former: Former | null): Promise<void> {
  const { places, markers, log } = parts;
  const versions = readVersions(places.stateDir);
  if (versions !== null && former !== null)
    await writeVersions(places.stateDir, {
      ...versions,
      current: former.version,
      formerSystems: versions.formerSystems.filter((one) => one !== former.system),
    });
  if (!(await keepsData(parts))) return;
  log('warning', 'putting the former data back, because the site has got no new copy');
  await emptyInPlace(places);
  await removePostgresFiles((await markers.read())?.elsewhere ?? []);
  await markers.end();
  await syncFolder(places.stateDir);
  await renameIfThere(await keptFolder(parts), await realDataDir(places), log);
}

export async function discardKept(parts: Parts): Promise<void> {
  const kept = await keptFolder(parts);
  // What an interrupted deletion leaves must not be put back.
  if (await deleteFile(controlPath(kept), parts.log)) await syncFolder(dirname(controlPath(kept)));
  await deleteTree(kept, parts.log);
}
