/** The damaged data directory that a repair keeps until the new copy has passed a scan (rule S7). */
import { join } from 'node:path';
import { entriesOf } from '../../base/files.ts';
import type { Places } from '../options.ts';
import {
  canBeRenamed,
  hasExternalDirectories,
  isKeptData,
  realDataDir,
  refuseMounts,
} from '../provision/swap.ts';
import { roomFor, sizeOf } from '../reserve/room.ts';

export async function keptData({ stateDir, dataDir }: Places): Promise<string[]> {
  const found = await Promise.all(
    [stateDir, dataDir].map(async (folder) =>
      (await entriesOf(folder)).filter(isKeptData).map((name) => join(folder, name)),
    ),
  );
  return found.flat();
}

/** Why a clone would have to delete the present data first. Null: it fits beside them. @throws Error */
export async function whyNotBeside(places: Places): Promise<string | null> {
  await refuseMounts(places);
  const dataDir = await realDataDir(places);
  if (await hasExternalDirectories(dataDir))
    return 'the new copy would overwrite its tablespaces or its WAL directory';
  const path = (await canBeRenamed(dataDir, places.stateDir)) ? places.stateDir : dataDir;
  const room = await roomFor('cloneBesideKeptData', { path, bytes: await sizeOf(dataDir) }, places);
  return room.fits ? null : `its disk lacks ${room.missingMb} MB for a second copy`;
}
