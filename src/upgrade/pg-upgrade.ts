/** Creates the new cluster and runs pg_upgrade, as a check beside the running server or for real. */
import { appendFile, mkdtemp, readdir, readFile, writeFile } from 'node:fs/promises';
import { availableParallelism, tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { escapeIdentifier } from 'pg';
import { messageOf } from '../base/errors.ts';
import { fileMode } from '../base/files.ts';
import { settingLine } from '../postgres/conf/conftext.ts';
import { privateArguments, privateSettings } from '../postgres/conf/private-settings.ts';
import type { RunResult } from '../postgres/exec/run.ts';
import { readControl } from '../postgres/parts.ts';
import { withSyncfs } from '../postgres/provision/syncfs.ts';
import { dataVersion } from '../postgres/sql/connect.ts';
import { writePgpass } from '../postgres/sql/conninfo.ts';
import { deleteFile, deleteTree } from '../replacement/logged-files.ts';
import { emptyFolder, workFolder } from './directories.ts';
import type { ClusterInventory } from './inventory.ts';
import { runIn, toolsIn, type Work } from './programs.ts';

export interface Conversion extends Work {
  /** The real path of the data directory. */
  readonly dataDir: string;
  readonly inventory: ClusterInventory;
  readonly version: number;
  readonly oldBinDir: string;
  readonly newBinDir: string;
  /** Of the new cluster. */
  readonly folder: string;
}

const PROVIDERS: Readonly<Record<string, string>> = { i: 'icu', b: 'builtin' };
const MAX_JOBS = 8;
const MAX_EXPLANATION = 1500;
/** pg_restore names the object in a line of its own. */
const LOG_ERROR = /\b(?:ERROR|FATAL|error):|^pg_restore: from TOC entry/;
const UNREAD_SLOT = /^The slot "(\w+)" has not consumed the WAL/;

/** A standby or pg_rewind needs the old server's WAL if the upgrade is undone. Arguments override ALTER SYSTEM. */
const OLD_SERVER = ['--wal_keep_size=1GB', '--ssl=off', '--huge_pages=off'];

/** initdb's options for a cluster that pg_upgrade accepts in place of the present one. */
export function initdbOptions(
  { owner, encoding, template }: Pick<ClusterInventory, 'owner' | 'encoding' | 'template'>,
  old: { readonly dataChecksums: boolean; readonly walSegmentSize: number; readonly mode: number },
  version: number,
): string[] {
  const provider = PROVIDERS[String(template.datlocprovider)];
  const rules = template.daticurules;
  return [
    `--username=${owner}`,
    `--encoding=${encoding}`,
    `--lc-collate=${template.datcollate}`,
    `--lc-ctype=${template.datctype}`,
    ...(provider === undefined
      ? []
      : [
          `--locale-provider=${provider}`,
          `--${provider}-locale=${template.datlocale ?? template.daticulocale}`,
        ]),
    ...(typeof rules === 'string' ? [`--icu-rules=${rules}`] : []),
    `--wal-segsize=${old.walSegmentSize / 1024 ** 2}`,
    ...(old.dataChecksums ? ['--data-checksums'] : version >= 18 ? ['--no-data-checksums'] : []),
    ...(old.mode === 0o640 ? ['--allow-group-access'] : []),
  ];
}

/** From PostgreSQL 19 on, the same `max_locks_per_transaction` gives half as many locks. */
export function restoreSettings(
  { restoreSettings: old }: Pick<ClusterInventory, 'restoreSettings'>,
  from: number,
  to: number,
): Readonly<Record<string, string>> {
  if (from >= 19 || to < 19) return old;
  return { ...old, max_locks_per_transaction: String(2 * Number(old.max_locks_per_transaction)) };
}

/** The cluster's servers are private until it gets the member's configuration files. */
export async function createCluster(conversion: Conversion): Promise<string> {
  const { parts, dataDir, folder, inventory, version, newBinDir } = conversion;
  const control = await readControl(parts, dataDir);
  const options = initdbOptions(inventory, { ...control, mode: await fileMode(dataDir) }, version);
  const tools = toolsIn(parts, newBinDir);
  await emptyFolder(folder, parts.log);
  await runIn(conversion, workFolder(dataDir), {
    file: tools.find('initdb', version),
    // The directory is synced after pg_upgrade.
    args: ['-D', folder, '--no-sync', '--auth=trust', ...options],
  });
  const from = await dataVersion({ ...parts.places, dataDir });
  const plugins = await pluginsToAllow(conversion);
  const settings = Object.entries({
    ...restoreSettings(inventory, from, version),
    ...(plugins !== null && { output_plugin_libraries: plugins }),
    ...privateSettings(version),
  });
  await appendFile(join(folder, 'postgresql.conf'), settingLines(settings));
  return (await readControl({ ...parts, tools }, folder)).systemIdentifier;
}

/**
 * The `output_plugin_libraries` that the slots need on the new version. Null: its default will do. Minor releases added
 * the setting, so either server may lack it.
 */
export async function pluginsToAllow(conversion: Conversion): Promise<string | null> {
  const { parts, dataDir, inventory, version, newBinDir } = conversion;
  if (inventory.outputPlugins.length === 0) return null;
  const { stdout } = await runIn(conversion, workFolder(dataDir), {
    file: toolsIn(parts, newBinDir).find('postgres', version),
    args: ['--describe-config'],
  });
  const usual = /^output_plugin_libraries\t.*?\tSTRING\t([^\t]*)/m.exec(stdout)?.[1]?.split(', ');
  if (usual === undefined) return null;
  const more = inventory.outputPlugins
    .filter((name) => !usual.includes(name))
    .map((name) => (/^[a-z\d_]+$/.test(name) ? name : escapeIdentifier(name)));
  return more.length === 0 ? null : [...usual, ...more].join(',');
}

const settingLines = (settings: readonly (readonly [string, string])[]): string =>
  settings.map(([name, value]) => `${settingLine(name, value)}\n`).join('');

/** @throws Error with pg_upgrade's findings */
export async function checkBesideServer(conversion: Conversion): Promise<void> {
  const { parts, dataDir, inventory } = conversion;
  const pgpass = join(workFolder(dataDir), 'pgpass');
  await writePgpass(pgpass, '*', inventory.port, parts.options.superuser);
  try {
    const args = ['--check', `--old-datadir=${dataDir}`, `--old-port=${inventory.port}`];
    // The two servers must have different ports, although the new one opens none.
    const newPort = `--new-port=${inventory.port === 50_432 ? 50_433 : 50_432}`;
    await pgUpgrade(conversion, [...args, newPort], { PGPASSFILE: pgpass });
  } catch (error) {
    if (!/connect/.test(messageOf(error))) throw error;
    const hint = `it logs in as ${inventory.owner} through the server's socket, which needs unix_socket_directories and a "local" line in pg_hba.conf`;
    throw new Error(`${messageOf(error)}; ${hint}`, { cause: error });
  } finally {
    await deleteFile(pgpass, parts.log);
  }
}

/** Converts the stopped cluster, which has been moved to `old`. @throws Error with pg_upgrade's findings */
export async function convert(conversion: Conversion, old: string): Promise<void> {
  const { parts, dataDir } = conversion;
  const { conf, configDir } = parts.places;
  const settings = await emptyFolder(join(workFolder(dataDir), 'old-settings'), parts.log);
  const own = configDir === parts.places.dataDir ? join(old, basename(conf)) : conf;
  const hba = join(settings, 'pg_hba.conf');
  await writeFile(hba, 'local all all trust\n');
  await writeFile(
    join(settings, 'postgresql.conf'),
    settingLines([
      ['include', own],
      ['data_directory', old],
      ['hba_file', hba],
      ['ident_file', '/dev/null'],
    ]),
  );
  const options = [...OLD_SERVER, ...privateArguments(conversion.inventory.version)];
  const args = [`--old-datadir=${settings}`, `--old-options=${options.join(' ')}`];
  const { version, newBinDir } = conversion;
  const target = { ...conversion, parts: { ...parts, tools: toolsIn(parts, newBinDir) } };
  // pg_upgrade has --no-sync from version 15 on.
  await withSyncfs(target, (flags) =>
    pgUpgrade(conversion, version >= 15 ? [...args, ...flags] : args),
  );
}

async function pgUpgrade(
  conversion: Conversion,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<void> {
  const { parts, dataDir, folder, inventory, version, oldBinDir, newBinDir } = conversion;
  // Private, because the servers trust every login; short, because a socket's path is limited.
  const sockets = await mkdtemp(join(tmpdir(), 'tenure-'));
  const common = [
    '--link',
    `--old-bindir=${oldBinDir}`,
    `--new-bindir=${newBinDir}`,
    `--new-datadir=${folder}`,
    `--username=${inventory.owner}`,
    `--socketdir=${sockets}`,
    `--jobs=${Math.min(MAX_JOBS, availableParallelism())}`,
  ];
  const file = toolsIn(parts, newBinDir).find('pg_upgrade', version);
  try {
    await runIn(
      conversion,
      workFolder(dataDir),
      { file, args: [...common, ...args], env },
      (result) => explain(result, workFolder(dataDir), folder),
    );
  } finally {
    await deleteTree(sockets, parts.log);
  }
}

/** pg_upgrade names its reports and logs instead of printing them, and they are about to be deleted. */
async function explain(
  { stdout, stderr }: RunResult,
  cwd: string,
  folder: string,
): Promise<string> {
  const said = `${stdout}\n${stderr}`
    .split('\n')
    .filter((line) => !/\sok$|^-+$|^Performing |^Failure, exiting|^\s*$/.test(line));
  const output = join(folder, 'pg_upgrade_output.d');
  // Before version 15 the files are in the working directory.
  const files = [
    ...(await readdir(output, { recursive: true }).catch(() => [])).map((name) =>
      join(output, name),
    ),
    ...(await readdir(cwd)).map((name) => join(cwd, name)),
  ].filter((path) => /\.(?:txt|log)$/.test(path) && stdout.includes(basename(path)));
  const [reported, logged]: [string[], string[]] = [[], []];
  for (const path of files) {
    const lines = (await readFile(path, 'utf8')).split('\n').filter((line) => line.trim() !== '');
    if (path.endsWith('.txt')) reported.push(...lines.slice(0, 20));
    else logged.push(...lines.filter((line) => LOG_ERROR.test(line)).slice(-3));
  }
  // After an error in a log, pg_upgrade itself only gives advice that does not apply, such as to run initdb again.
  const words = (
    logged.length > 0
      ? [...new Set(logged)]
      : [...said.filter((line) => !line.includes(output)), ...reported]
  ).join(' ');
  const unread = reported.flatMap((line) => UNREAD_SLOT.exec(line)?.[1] ?? []);
  if (unread.length > 0)
    return `the consumer of the logical slot ${unread.join(', ')} had not confirmed every change when the primary stopped; stop the writes until it has, or add --abandon-logical-slots`;
  return `pg_upgrade failed: ${words.replace(/\s+/g, ' ').trim().slice(-MAX_EXPLANATION)}`;
}
