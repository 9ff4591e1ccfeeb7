/** Writes the local server's configuration files atomically, and only when they change. */
import { copyFile, mkdir, readFile, realpath, rename, stat } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import {
  createEmpty,
  exists,
  fileMode,
  modeIfThere,
  readIfThere,
  removeIfThere,
  replaceWithoutSync,
  syncFolder,
  writeAtomically,
  writeIfChanged,
} from '../../base/files.ts';
import { isDebianConfigDir, type Places, UPGRADED_CONF } from '../options.ts';
import { type ConfFile, confText, HEADER, isGenerated } from './conffile.ts';
import { readSetting } from './conftext.ts';
import { preventAutostart } from './start-conf.ts';

type Parameters = Readonly<Record<string, string>>;

export interface FilesToWrite {
  readonly conf: Omit<ConfFile, 'include' | 'hbaFile' | 'identFile'>;
  readonly pgHba: readonly string[] | null;
  readonly pgIdent: readonly string[] | null;
  /** If false, the caller syncs postgresql.conf later with `syncFile`. */
  readonly durable: boolean;
}

/** Matches `sslpassword=` in primary_conninfo and `PGPASSWORD=` in a command. */
const SECRET = /password=/i;

/** Writes all files and returns whether any changed. */
export async function writeFiles(places: Places, files: FilesToWrite): Promise<boolean> {
  const mode = await fileMode(places.dataDir);
  const { parameters } = files.conf;
  const text = fileText(places, files.conf);
  const { hba_file: hba, ident_file: ident } = parameters;
  // Write in parallel: each write waits for the disk, and clients may be waiting.
  const others = await Promise.all([
    files.pgHba !== null &&
      hba === undefined &&
      writeIfChanged(places.hba, linesText(files.pgHba), await modeOf(places.hba, places)),
    files.pgIdent !== null &&
      ident === undefined &&
      writeIfChanged(places.ident, linesText(files.pgIdent), await modeOf(places.ident, places)),
  ]);
  // postgresql.conf comes last, because the files that it names must exist.
  const write = files.durable ? writeAtomically : replaceWithoutSync;
  const mainMode = SECRET.test(text) ? mode : await modeOf(places.conf, places);
  const writeMain = (): Promise<boolean> => writeIfChanged(places.conf, text, mainMode, write);
  const main = await writeMain().catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOSPC') throw error;
    // A standby with a full disk must still be able to disconnect. This copy is made again below.
    await removeIfThere(copyOf(places.conf, places));
    return await writeMain();
  });
  const changed = main || others.includes(true);
  if (changed) await keepCopies(places);
  return changed;
}

/**
 * Files outside the data directory keep their mode, and a new generated file gets the mode of the original:
 * Debian's psql and pg_lsclusters read the port there as any user. A file that once held a password stays private.
 */
async function modeOf(path: string, places: Places): Promise<number> {
  const usual = await fileMode(places.dataDir);
  if (places.configDir === places.dataDir) return usual;
  const original = path === places.conf ? places.baseConf : path;
  return (await modeIfThere(path)) ?? (await modeIfThere(original)) ?? usual;
}

/**
 * Resolves `hba_file` and `ident_file` against the configuration directory, as Patroni does; PostgreSQL would use
 * its working directory. A setting that names the default file is dropped.
 */
export function withFilePlaces(parameters: Parameters, places: Places): Parameters {
  const usual: Parameters = { hba_file: places.hba, ident_file: places.ident };
  return Object.fromEntries(
    Object.entries(parameters).flatMap(([name, value]) => {
      if (usual[name] === undefined) return [[name, value]];
      const path = resolve(places.configDir, value);
      return path === usual[name] ? [] : [[name, path]];
    }),
  );
}

/**
 * Creates the socket and statistics directories, which PostgreSQL does not create and a reboot removes from /tmp
 * or /run. Up to version 14, Debian sets stats_temp_directory to one that systemd removes with Patroni's unit.
 * Without it the server starts, but autovacuum does nothing.
 */
export async function makeServerFolders(parameters: Parameters, places: Places): Promise<void> {
  const name = 'stats_temp_directory';
  const own = parameters[name] ?? readSetting((await readIfThere(places.baseConf)) ?? '', name);
  const { unix_socket_directories: sockets = '' } = parameters;
  const stats = own ?? '';
  const folders = [...sockets.split(','), stats].map((folder) => folder.trim());
  for (const folder of folders.filter((one) => one !== '' && !one.startsWith('@'))) {
    const path = resolve(places.dataDir, folder);
    // PostgreSQL reports a missing directory itself. Node's recursive mkdir never returns below /proc.
    for (const one of [dirname(path), path]) await mkdir(one).catch(() => undefined);
  }
}

/** The text of the generated postgresql.conf. */
export function fileText(places: Places, conf: FilesToWrite['conf']): string {
  return confText({
    ...conf,
    include: places.customConf ?? basename(places.baseConf),
    hbaFile: places.hba,
    identFile: places.ident,
  });
}

/**
 * Overrides a `data_directory` in the user's file, as Debian has one. It takes precedence over `-D`, and a clone
 * may have brought it from another machine. An equivalent path is left alone, because PostgreSQL compares the text
 * and would report a pending restart.
 */
export async function directorySetting(places: Places): Promise<Parameters> {
  const named = readSetting((await readIfThere(places.userConf)) ?? '', 'data_directory');
  if (named === null) return {};
  const [theirs, ours] = await Promise.all(
    [named, places.dataDir].map((path) => realpath(path).catch(() => path)),
  );
  return theirs === ours ? {} : { data_directory: places.dataDir };
}

function linesText(lines: readonly string[]): string {
  return `${HEADER}${lines.join('\n')}\n`;
}

/** The user's own postgresql.conf is renamed once and included ever after. */
export async function keepOriginal(places: Places): Promise<void> {
  if (await exists(places.baseConf)) return;
  const original = await readIfThere(places.conf);
  if (original !== null && !isGenerated(original)) {
    await rename(places.conf, places.baseConf);
    return;
  }
  // A generated file must not include itself. A clone brings a copy of the missing base file.
  const copy = await readIfThere(join(places.dataDir, `${basename(places.baseConf)}.backup`));
  await writeAtomically(places.baseConf, copy ?? '', await fileMode(places.dataDir));
}

const TARGETS = ['', '_lsn', '_name', '_time', '_xid'].map((kind) => `recovery_target${kind}`);

/**
 * The recovery target that a restored backup has yet to reach, or null. Starting it as a standby would replay all
 * WAL, including what the restore was meant to undo (S7).
 */
export async function awaitedTarget(places: Places): Promise<string | null> {
  if (!(await exists(places.recoverySignal))) return null;
  const auto = join(places.dataDir, 'postgresql.auto.conf');
  // The files are in PostgreSQL's order of precedence.
  for (const target of TARGETS)
    for (const path of [auto, places.conf, places.baseConf]) {
      const value = readSetting((await readIfThere(path)) ?? '', target);
      if (value) return `${target} = '${value}'`;
      if (value !== null) break;
    }
  return null;
}

/** Keeps copies in the data directory, so that a clone gets the files even if they live elsewhere. */
async function keepCopies(places: Places): Promise<void> {
  // Overwriting a file waits for a busy disk, and a promotion waits for this.
  const keep = async (path: string): Promise<void> => {
    const copy = copyOf(path, places);
    const [text, kept] = await Promise.all([readIfThere(path), readIfThere(copy)]);
    if (text === null || text === kept) return;
    // The generated file changes with every promotion, and no clone reads its copy.
    if (path === places.conf) await copyFile(path, copy);
    else await copyAtomically(path, copy);
  };
  await Promise.all([places.conf, places.baseConf, places.hba, places.ident].map(keep));
}

/** After a power loss, a copy that was not synced is empty, and would pass for the file. */
async function copyAtomically(from: string, to: string): Promise<void> {
  const [content, { mode }] = await Promise.all([readFile(from), stat(from)]);
  await writeAtomically(to, content, mode & 0o777);
}

/** A restore looks for the usual name of the generated file. */
function copyOf(path: string, { dataDir, configDir }: Places): string {
  const isRenamed = isDebianConfigDir(configDir) && basename(path) === UPGRADED_CONF;
  return join(dataDir, `${isRenamed ? 'postgresql.conf' : basename(path)}.backup`);
}

/**
 * Before a first start, restores missing files from the copies that a clone brought, or else from the originals in
 * the data directory.
 */
export async function restoreCopies(places: Places): Promise<void> {
  await mkdir(places.configDir, { recursive: true, mode: 0o700 });
  await preventAutostart(places.configDir);
  for (const path of [places.baseConf, places.hba, places.ident]) {
    if (await exists(path)) continue;
    const copy = join(places.dataDir, `${basename(path)}.backup`);
    if (await exists(copy)) await copyAtomically(copy, path);
    else if (path !== places.baseConf || !(await exists(places.conf)))
      await copyOriginal(path, places);
  }
  await makeIncludedFolders(places);
}

/** Debian's postgresql.conf includes a directory, usually empty, without which PostgreSQL does not start. */
async function makeIncludedFolders({ configDir, baseConf }: Places): Promise<void> {
  const lines = ((await readIfThere(baseConf)) ?? '').matchAll(
    /^\s*include_dir[\s=]+'?([\w.][\w.-]*)/gim,
  );
  for (const [, name = ''] of lines)
    if (await mkdir(join(configDir, name), { recursive: true })) await syncFolder(configDir);
}

async function copyOriginal(path: string, { dataDir, baseConf }: Places): Promise<void> {
  const name = path === baseConf ? 'postgresql.conf' : basename(path);
  const text = await readIfThere(join(dataDir, name));
  // A generated file must not include itself.
  if (text !== null && !(path === baseConf && isGenerated(text)))
    await writeAtomically(path, text, await fileMode(dataDir));
}

/** Durably writes standby.signal, so that even a manual start gives a standby (S8). */
export async function writeStandbySignal(places: Places): Promise<void> {
  if (await exists(places.standbySignal)) return;
  // No server starts without this file, and a directory that is not empty would get no clone.
  if (!(await exists(join(places.dataDir, 'PG_VERSION')))) return;
  await createEmpty(places.standbySignal, await fileMode(places.dataDir));
}

export async function removeSignals(places: Places): Promise<void> {
  await removeIfThere(places.standbySignal);
  await removeIfThere(places.recoverySignal);
}
