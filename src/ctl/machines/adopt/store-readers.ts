/** Finds the programs on this machine that route clients by the keys in the former store. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../../base/errors.ts';
import { allProcesses, processArguments } from '../../../base/proc.ts';

export interface StoreReader {
  readonly program: string;
  /** The templates that use a member's `api_url`. */
  readonly apiUrlIn: readonly string[];
  /** Why its configuration is unknown. */
  readonly unread?: string;
}

export async function findStoreReaders(): Promise<StoreReader[]> {
  const found = allProcesses()
    .filter(({ command }) => /^(vip-manager|confd|consul-template)$/.test(command))
    .map(({ command, pid }) => storeReaderOf(command, processArguments(pid)));
  return (await Promise.all(found)).filter((one) => one !== null);
}

/** Null: it does not read the store. @param words its command line */
export async function storeReaderOf(
  program: string,
  words: readonly string[],
): Promise<StoreReader | null> {
  try {
    if (program === 'vip-manager' && (await dcsTypeOf(words)) === 'patroni') return null;
    return { program, apiUrlIn: program === 'confd' ? await templatesWithApiUrl(words) : [] };
  } catch (error) {
    return { program, apiUrlIn: [], unread: messageOf(error) };
  }
}

/** Both programs take `-name value` and `--name=value`. */
function optionIn(words: readonly string[], name: string): string | undefined {
  return new RegExp(`\\0--?${name}[=\\0]([^\\0]+)`).exec(words.join('\0'))?.[1];
}

async function dcsTypeOf(words: readonly string[]): Promise<string | undefined> {
  const [given, file] = [optionIn(words, 'dcs-type'), optionIn(words, 'config')];
  if (given !== undefined || file === undefined) return given;
  return /^dcs-type: *["']?(\w+)/m.exec(await readFile(file, 'utf8'))?.[1];
}

async function templatesWithApiUrl(words: readonly string[]): Promise<string[]> {
  const file = optionIn(words, 'config-file') ?? '/etc/confd/confd.toml';
  // confd runs without this file. If only root can read it, the usual folder is tried.
  const settings = await readFile(file, 'utf8').catch(() => '');
  const named = optionIn(words, 'confdir') ?? /^\s*confdir *= *["'](.+?)["']/m.exec(settings)?.[1];
  const entries = await readdir(join(named ?? '/etc/confd', 'templates'), {
    recursive: true,
    withFileTypes: true,
  });
  const found = entries
    .filter((entry) => !entry.isDirectory())
    .map(({ parentPath, name }) => join(parentPath, name))
    .map(async (path) => ((await readFile(path, 'utf8')).includes('api_url') ? [path] : []));
  return (await Promise.all(found)).flat();
}
