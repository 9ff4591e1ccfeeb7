/** Makes room for `init` or `join` on a machine that has left a cluster. Nothing is deleted. */
import { readlink } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import {
  entriesOf,
  exists,
  makePrivateFolder,
  readIfThere,
  removeIfThere,
  replaceLink,
  syncFolder,
  writeAtomically,
} from '../../../base/files.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import type { Machine } from '../../../machines/settings.ts';
import { canRename } from '../../../machines/system/folders.ts';
import { isAside, move } from './files.ts';
import { serverProcesses } from './processes.ts';
import { readLeaveRecord } from './record.ts';

/** What a daemon keeps beside its data directory, and a new one would take for its own. */
const BESIDE = ['upgrade', 'restore', 'rejoin-site', 'own-files', 'failed'];

/** The links in pg_tblspc whose directories can be renamed. */
async function tablespacesOf(dataDir: string): Promise<{ link: string; path: string }[]> {
  const folder = join(dataDir, 'pg_tblspc');
  const links = (await entriesOf(folder)).map(async (name) => {
    const link = join(folder, name);
    const path = await readlink(link).catch(() => '');
    return path.startsWith('/') && !isAside(basename(path)) && canRename(path)
      ? [{ link, path }]
      : [];
  });
  return (await Promise.all(links)).flat();
}

/** The former data that are in the way, with the data directory last. Those of a running server are never moved. */
export async function pathsToSetAside(machine: Machine): Promise<string[]> {
  const dataDir = (await readLeaveRecord(machine.layout))?.server?.dataDir;
  if (dataDir === undefined || machine.witness || serverProcesses(dataDir).length > 0) return [];
  const tablespaces = (await tablespacesOf(dataDir)).map(({ path }) => path);
  if (dataDir !== dataDirOf(machine) || !canRename(dataDir)) return tablespaces;
  const beside = BESIDE.map((suffix) => `${dataDir}.${suffix}`);
  return [...tablespaces, ...beside, dataDir];
}

export async function formerServerProblems(machine: Machine): Promise<string[]> {
  const server = (await readLeaveRecord(machine.layout))?.server;
  if (server?.dataDir !== dataDirOf(machine) || serverProcesses(server.dataDir).length === 0)
    return [];
  return [
    `PostgreSQL runs on the former data; stop it with ${join(server.binDir, 'pg_ctl')} -D ${server.dataDir} stop`,
  ];
}

export async function setFormerDataAside(
  machine: Machine,
  log: (line: string) => void,
): Promise<void> {
  const { layout } = machine;
  const record = await readLeaveRecord(layout);
  if (record === null) return;
  const dataDir = record.server?.dataDir;
  const tablespaces = dataDir === undefined ? [] : await tablespacesOf(dataDir);
  for (const path of await pathsToSetAside(machine)) {
    const target = `${path}.${record.aside}`;
    if (!(await exists(target)) && (await move(path, target)))
      log(`Set ${path} aside as ${target}`);
    const link = tablespaces.find((one) => one.path === path)?.link;
    if (link !== undefined) await relink(link, path, target);
    if (path === dataDir) await correctPaths(path, target);
  }
  await removeIfThere(layout.removed);
  await removeIfThere(layout.left);
}

async function relink(link: string, path: string, target: string): Promise<void> {
  const temporary = join(dirname(link), '../tablespace.new');
  await makePrivateFolder(path);
  await replaceLink(link, target, temporary);
  await syncFolder(dirname(link));
}

/** postgresql.conf names pg_hba.conf and pg_ident.conf by their full paths. */
async function correctPaths(from: string, to: string): Promise<void> {
  const file = join(to, 'postgresql.conf');
  const text = await readIfThere(file);
  if (text !== null)
    await writeAtomically(
      file,
      text.replaceAll(`'${from}/`, () => `'${to}/`),
      0o600,
    );
}
