/** Writes the configuration files of the local server (C-6.5): only what differs, atomically. */
import { copyFile, mkdir, realpath, rename } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import {
  createEmpty,
  exists,
  fileMode,
  modeIfThere,
  readIfThere,
  removeIfThere,
  replaceForNow,
  writeAtomically,
  writeIfChanged,
} from '../../base/files.ts';
import type { Places } from '../options.ts';
import { type ConfFile, confText, HEADER, isGenerated } from './conffile.ts';
import { readSetting } from './conftext.ts';
import { preventAutostart } from './start-conf.ts';

type Parameters = Readonly<Record<string, string>>;

export interface FilesToWrite {
  readonly conf: Omit<ConfFile, 'include' | 'hbaFile' | 'identFile'>;
  readonly customConf: string | null;
  readonly pgHba: readonly string[] | null;
  readonly pgIdent: readonly string[] | null;
  /** False: the main file is made durable later, by `syncFile`. */
  readonly durable: boolean;
}

/** As in primary_conninfo (`sslpassword=`), or in a command of the operator's (`PGPASSWORD=`). */
const SECRET = /password=/i;

/** Writes all files. Returns whether any of them is another than before. */
export async function writeFiles(places: Places, files: FilesToWrite): Promise<boolean> {
  const mode = await fileMode(places.dataDir);
  const { parameters } = files.conf;
  const text = fileText(places, files.conf, files.customConf);
  const { hba_file: hba, ident_file: ident } = parameters;
  // Together: each waits for the disk, and clients may be waiting for this server.
  const others = await Promise.all([
    files.pgHba !== null &&
      hba === undefined &&
      writeIfChanged(places.hba, linesText(files.pgHba), await modeOf(places.hba, places)),
    files.pgIdent !== null &&
      ident === undefined &&
      writeIfChanged(places.ident, linesText(files.pgIdent), await modeOf(places.ident, places)),
  ]);
  // What the main file names has to be there before it.
  const write = files.durable ? writeAtomically : replaceForNow;
  const mainMode = SECRET.test(text) ? mode : await modeOf(places.conf, places);
  const writeMain = (): Promise<boolean> => writeIfChanged(places.conf, text, mainMode, write);
  const main = await writeMain().catch(async (error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOSPC') throw error;
    // A standby with a full disk must still be able to disconnect. This copy is made again below.
    await removeIfThere(join(places.dataDir, `${basename(places.conf)}.backup`));
    return await writeMain();
  });
  const changed = main || others.includes(true);
  if (changed) await keepCopies(places);
  return changed;
}

/**
 * Files in a folder of their own keep their mode, and a generated one has that of the user's own: Debian's
 * psql and pg_lsclusters find a server's port there, whoever asks. One that has had a password in it stays shut.
 */
async function modeOf(path: string, places: Places): Promise<number> {
  const usual = await fileMode(places.dataDir);
  if (places.configDir === places.dataDir) return usual;
  const original = path === places.conf ? places.baseConf : path;
  return (await modeIfThere(path)) ?? (await modeIfThere(original)) ?? usual;
}

/**
 * `hba_file` and `ident_file` as Patroni takes them: relative to the folder of the configuration, where PostgreSQL
 * would take the one that it is started in; one that names the file which is read anyway says nothing.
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
 * Folders that a server needs and does not make: below /tmp or /run they are gone after the machine's next start. That
 * for statistics stands in the user's own file where Debian's tools made it (up to 14), and systemd removes it with
 * the unit of Patroni: a server without it starts, and vacuums nothing.
 */
export async function makeServerFolders(parameters: Parameters, places: Places): Promise<void> {
  const name = 'stats_temp_directory';
  const own = parameters[name] ?? readSetting((await readIfThere(places.baseConf)) ?? '', name);
  const { unix_socket_directories: sockets = '' } = parameters;
  const stats = own ?? '';
  const folders = [...sockets.split(','), stats].map((folder) => folder.trim());
  for (const folder of folders.filter((one) => one !== '' && !one.startsWith('@'))) {
    const path = resolve(places.dataDir, folder);
    // Where it cannot be made PostgreSQL says so itself. Node's own way to make parents never ends below /proc.
    for (const one of [dirname(path), path]) await mkdir(one).catch(() => undefined);
  }
}

/** The generated file as it is to be. */
export function fileText(
  places: Places,
  conf: FilesToWrite['conf'],
  customConf: string | null,
): string {
  return confText({
    ...conf,
    include: customConf ?? basename(places.baseConf),
    hbaFile: places.hba,
    identFile: places.ident,
  });
}

/**
 * A `data_directory` of the user's own file, as Debian has it, stands above the directory that PostgreSQL is started
 * with; and that file may be another machine's, brought by a clone. Ours is said after it, unless it leads to the same
 * place: PostgreSQL compares the words, and would want a restart.
 */
export async function directorySetting(
  places: Places,
  customConf: string | null,
): Promise<Parameters> {
  const included = resolve(places.configDir, customConf ?? places.baseConf);
  const named = readSetting((await readIfThere(included)) ?? '', 'data_directory');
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
  // A generated file may not become its own base. A clone brings a copy of the lost one.
  const copy = await readIfThere(join(places.dataDir, `${basename(places.baseConf)}.backup`));
  await writeAtomically(places.baseConf, copy ?? '', await fileMode(places.dataDir));
}

const TARGETS = ['', '_lsn', '_name', '_time', '_xid'].map((kind) => `recovery_target${kind}`);

/**
 * Where a restored backup is still to be recovered to, as a setting; null: nowhere. A standby replays all that there
 * is, so what was to be undone by that restore would be done again (S7).
 */
export async function awaitedTarget(places: Places): Promise<string | null> {
  if (!(await exists(places.recoverySignal))) return null;
  const auto = join(places.dataDir, 'postgresql.auto.conf');
  // As PostgreSQL reads them: the first of these that sets it counts.
  for (const target of TARGETS)
    for (const path of [auto, places.conf, places.baseConf]) {
      const value = readSetting((await readIfThere(path)) ?? '', target);
      if (value) return `${target} = '${value}'`;
      if (value !== null) break;
    }
  return null;
}

/** Copies in the data directory, so that a clone of this node has them wherever its files live (C-6.5). */
async function keepCopies(places: Places): Promise<void> {
  for (const path of [places.conf, places.baseConf, places.hba, places.ident]) {
    const copy = join(places.dataDir, `${basename(path)}.backup`);
    if (await exists(path)) await copyFile(path, copy);
  }
}

/**
 * Before a first start: files that are not there come from the copies that a clone brings, as from a source that keeps
 * its own elsewhere; else from where initdb, or a node that has them in its data directory, has them.
 */
export async function restoreCopies(places: Places): Promise<void> {
  await mkdir(places.configDir, { recursive: true, mode: 0o700 });
  await preventAutostart(places.configDir);
  for (const path of [places.baseConf, places.hba, places.ident]) {
    if (await exists(path)) continue;
    const copy = join(places.dataDir, `${basename(path)}.backup`);
    if (await exists(copy)) await copyFile(copy, path);
    else if (path !== places.baseConf || !(await exists(places.conf)))
      await copyOriginal(path, places);
  }
  await makeIncludedFolders(places);
}

/** Debian's file includes a folder beside it, and without that PostgreSQL does not start. Most often it is empty. */
async function makeIncludedFolders({ configDir, baseConf }: Places): Promise<void> {
  const lines = ((await readIfThere(baseConf)) ?? '').matchAll(
    /^\s*include_dir[\s=]+'?([\w.][\w.-]*)/gim,
  );
  for (const [, name = ''] of lines) await mkdir(join(configDir, name), { recursive: true });
}

async function copyOriginal(path: string, { dataDir, baseConf }: Places): Promise<void> {
  const name = path === baseConf ? 'postgresql.conf' : basename(path);
  const text = await readIfThere(join(dataDir, name));
  // A generated file may not become its own base.
  if (text !== null && !(path === baseConf && isGenerated(text)))
    await writeAtomically(path, text, await fileMode(dataDir));
}

/** With it, whoever starts the directory gets a standby (S8). Durable on return. */
export async function writeStandbySignal(places: Places): Promise<void> {
  if (await exists(places.standbySignal)) return;
  await createEmpty(places.standbySignal, await fileMode(places.dataDir));
}

export async function removeSignals(places: Places): Promise<void> {
  await removeIfThere(places.standbySignal);
  await removeIfThere(places.recoverySignal);
}
