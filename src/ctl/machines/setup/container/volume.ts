/** Finds the data that another container has left on the volume, and moves them to a directory that can be renamed. */
import { realpathSync } from 'node:fs';
import { chmod, readdir, rename, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { MACHINE_FOLDER, VOLUME } from '../../../../base/container.ts';
import { exists, makePrivateFolder, syncFolder, writeAtomically } from '../../../../base/files.ts';
import { mayAccess } from '../../../../base/users/account.ts';
import { dataDirOf } from '../../../../machines/daemon/config.ts';
import type { Machine } from '../../../../machines/settings.ts';
import { isMountPoint } from '../../../../machines/system/folders.ts';
import { readControlHeader } from '../../../../postgres/wal/controlfile.ts';
import { isAside } from '../../leave/files.ts';

/** Where the postgres image has its volume, up to version 17. */
const FORMER_MOUNT = `${VOLUME}/data`;
const SEARCH_DEPTH = 3;
const NOT_DATA = [MACHINE_FOLDER, `${VOLUME}/lost+found`];

export async function ownerError(path: string): Promise<Error> {
  const { uid } = await stat(path);
  return new Error(
    `${path} belongs to uid ${uid}; start the container once with --user root, which changes the owner`,
  );
}

export const isManaged = (dataDir: string): Promise<boolean> =>
  exists(join(dataDir, 'patroni.dynamic.json'));

/** @throws Error a directory that may hold data belongs to another user */
export async function findDataDirs(folder = VOLUME, depth = SEARCH_DEPTH): Promise<string[]> {
  if (!mayAccess(folder) && !isMountPoint(folder)) throw await ownerError(folder);
  if (await exists(join(folder, 'PG_VERSION'))) return [folder];
  if (depth === 0) return [];
  const found: string[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    const path = join(folder, entry.name);
    // Also skips the directories of tablespaces, whose databases have a file PG_VERSION.
    const skipped = isAside(entry.name) || /^(\.|PG_\d|lost\+found$)/.test(entry.name);
    if (entry.isDirectory() && !skipped && path !== MACHINE_FOLDER)
      found.push(...(await findDataDirs(path, depth - 1)));
  }
  return found;
}

/** @throws Error the machine's own files would be on an anonymous volume */
export function refuseFormerMount(chosenDataDir?: string): void {
  // Early images of version 18 left a link there, to the volume's root.
  const isMounted = isMountPoint(FORMER_MOUNT) && realpathSync(FORMER_MOUNT) !== VOLUME;
  if (isMounted && !chosenDataDir?.startsWith(`${FORMER_MOUNT}/`))
    throw new Error(
      `a volume is mounted at ${FORMER_MOUNT}; mount it at ${VOLUME} instead, where Tenure keeps all its files`,
    );
}

/** A new cluster beside such data would look to the applications as if the data were lost. */
export async function otherDataProblems(machine: Machine): Promise<string[]> {
  refuseFormerMount(machine.data_dir);
  if ((machine.first && machine.cluster.adopted) || (await exists(machine.layout.left))) return [];
  const others = (await findDataDirs()).filter(
    (path) => !`${path}.`.startsWith(`${dataDirOf(machine)}.`),
  );
  const problems = others.map(async (path) =>
    (await isManaged(path))
      ? `${path} holds the data of another Tenure or Patroni member; start it as before, or use an empty volume`
      : `${path} holds a database; take it over with init --adopt, or use an empty volume`,
  );
  return await Promise.all(problems);
}

/** The processes of another container are invisible, so a crashed server cannot be told from a running one. */
export async function requireShutDown(dataDir: string): Promise<void> {
  const { state } = await readControlHeader(dataDir);
  if (state === 'shut down in recovery' || (await exists(join(dataDir, 'standby.signal'))))
    throw new Error(`${dataDir} holds a standby; adopt its primary`);
  if (state !== 'shut down' || (await exists(join(dataDir, 'postmaster.pid'))))
    throw new Error(
      `PostgreSQL still runs on ${dataDir}, or was not shut down cleanly; stop the former container with docker stop -t 600. If it has crashed, start it first`,
    );
}

/** Continues an interrupted move. Afterwards, the former container fails to start. */
export async function moveData(source: string, target: string): Promise<void> {
  if (!(await exists(target))) {
    const gathered = `${target}.adopting`;
    if (!(await exists(join(gathered, 'PG_VERSION')))) await requireShutDown(source);
    if (source === VOLUME) await gatherRoot(gathered);
    await rename(source === VOLUME ? gathered : source, target);
    await syncFolder(dirname(target));
  }
  // With a file in the place of its PGDATA, the postgres image cannot create an empty database there.
  if (!(await exists(source)))
    await writeAtomically(source, `Tenure has moved these data to ${target}.\n`, 0o600);
  await chmod(target, 0o700);
}

async function gatherRoot(folder: string): Promise<void> {
  await makePrivateFolder(folder);
  // PG_VERSION goes first: without it no server starts, and initdb refuses a directory that is not empty.
  for (const name of ['PG_VERSION', ...(await readdir(VOLUME))]) {
    const path = join(VOLUME, name);
    if ([...NOT_DATA, folder].includes(path) || isMountPoint(path) || !(await exists(path)))
      continue;
    await rename(path, join(folder, name));
  }
  await syncFolder(folder);
  await syncFolder(VOLUME);
}
