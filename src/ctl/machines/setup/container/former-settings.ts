/** Reads the settings with which a stopped server last ran. */

import { readFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { exists, readIfThere } from '../../../../base/files.ts';
import { settingsIn } from '../../../../postgres/conf/conftext.ts';
import { readWithIncludes } from '../../../../postgres/conf/included.ts';
import { type Inventory, rulesIn } from '../../../../postgres/probe/inventory.ts';

type Settings = Record<string, string>;

const SHORT_OPTIONS: Settings = {
  B: 'shared_buffers',
  D: 'data_directory',
  N: 'max_connections',
  S: 'work_mem',
  h: 'listen_addresses',
  k: 'unix_socket_directories',
  p: 'port',
};

/** @param text of postmaster.opts, which has each argument in double quotes, without escapes */
export function argumentSettings(text: string): Settings {
  const words = /^[^"]*"(.*)"\s*$/s.exec(text)?.[1]?.split('" "') ?? [];
  const settings: Settings = {};
  for (let word = words.shift(); word !== undefined; word = words.shift()) {
    // Tenure turns on TCP and TLS anyway.
    if (word === '-i' || word === '-l') continue;
    const short = SHORT_OPTIONS[word.charAt(1)];
    if (short === undefined && !/^-[c-]/.test(word))
      throw new Error(
        `the server last ran with the option ${word}; start it once with -c NAME=VALUE instead`,
      );
    const given = word.slice(2) || (words.shift() ?? '');
    const [name = '', ...value] = short ? [short, given] : given.split('=');
    settings[name.toLowerCase().replaceAll('-', '_')] = value.join('=');
  }
  return settings;
}

async function fileSettings(path: string): Promise<Settings> {
  return settingsIn(await readWithIncludes(path));
}

export interface FormerSettings extends Pick<Inventory, 'settings' | 'hba' | 'ident'> {
  readonly configFile: string;
  /** The arguments that overrode ALTER SYSTEM, which the cluster's settings do not. */
  readonly overridden: readonly string[];
}

/** @throws Error a file of the former container is missing here */
export async function readFormerSettings(
  dataDir: string,
  version: number,
): Promise<FormerSettings> {
  const required = async (name: string): Promise<string> => {
    const path = resolve(dataDir, name);
    if (await exists(path)) return path;
    throw new Error(`the server last ran with the file ${path}; mount it in this container too`);
  };
  const rules = async (name: string): Promise<readonly string[]> =>
    rulesIn(await readFile(await required(name), 'utf8'), version >= 14);
  const given = argumentSettings((await readIfThere(join(dataDir, 'postmaster.opts'))) ?? '');
  const configFile = await required(given.config_file ?? 'postgresql.conf');
  const altered = await fileSettings(join(dataDir, 'postgresql.auto.conf'));
  const all = { ...(await fileSettings(configFile)), ...altered, ...given };
  for (const name of [all.ssl_ca_file, all.ssl_crl_file, all.ssl_dh_params_file])
    if (name) await required(name);
  return {
    configFile,
    settings: Object.fromEntries(
      Object.entries(all).filter(([name]) => !/^(config|hba|ident)_file$/.test(name)),
    ),
    overridden: Object.keys(altered).filter((name) => altered[name] !== all[name]),
    hba: await rules(all.hba_file ?? 'pg_hba.conf'),
    ident: await rules(all.ident_file ?? 'pg_ident.conf'),
  };
}
