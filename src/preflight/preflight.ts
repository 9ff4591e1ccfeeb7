/**
 * What `--validate-config` finds beyond the file itself: in the settings that all members share, and in the
 * operator's own programs. These faults would otherwise appear only in a failover.
 */

import { constants, type Stats } from 'node:fs';
import { access, readFile, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { succeeds } from '../base/attempt.ts';
import { postgresqlInForce } from '../config/bin-dir.ts';
import { CACHE_FILE } from '../config/dynamic.ts';
import {
  type Config,
  type Effective,
  effectiveSettings,
  initialDynamicConfiguration,
  parametersOf,
  parameterWarnings,
} from '../config/index.ts';
import { parseJson } from '../core/model/input-limits.ts';
import { shellWords } from '../postgres/exec/tool-options.ts';
import { rejectedParameters } from './parameter-check.ts';

/** A larger file is assumed to be a binary, not a script. */
const SCRIPT_BYTES = 256 * 1024;

export async function sharedWarnings(config: Config): Promise<readonly string[]> {
  const { dynamic, name, problem } = await sharedSettings(config);
  const { warnings, scripts } = effectiveSettings(config, dynamic, { allMembersRunTenure: true });
  const parameters = [
    ...parametersOf(dynamic).map((one) => ({ ...one, section: `${name}${one.section}` })),
    ...parametersOf({ postgresql: config.postgresql }),
  ];
  return [
    ...problem,
    ...warnings.map((warning) => warning.replace(/^\/config /, name)),
    ...parameterWarnings(parameters),
    ...(await rejectedParameters(parameters, postgresqlInForce(config))),
    ...(await scriptWarnings(scripts)),
  ];
}

/**
 * A member of an existing cluster has a copy of `/config`, also under Patroni. A new cluster begins with
 * bootstrap.dcs.
 */
async function sharedSettings(config: Config): Promise<{
  readonly dynamic: Readonly<Record<string, unknown>>;
  /** The prefix of its keys in messages. */
  readonly name: string;
  readonly problem: readonly string[];
}> {
  const path = join(config.postgresql.data_dir, CACHE_FILE);
  try {
    const dynamic: unknown = parseJson(await readFile(path, 'utf8'));
    if (typeof dynamic !== 'object' || dynamic === null) throw new TypeError('not a JSON object');
    return { dynamic: dynamic as Record<string, unknown>, name: '/config ', problem: [] };
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const problem =
      code === 'ENOENT' ? [] : [`the dynamic configuration was not checked: ${path}: ${message}`];
    return { dynamic: initialDynamicConfiguration(config), name: 'bootstrap.dcs.', problem };
  }
}

/** The daemon does not start if it cannot create its state directory, as when root owns the parent. */
export async function folderWarnings({ postgresql, tenure }: Config): Promise<readonly string[]> {
  const { state_dir: folder } = tenure;
  let place = folder;
  while (place !== dirname(place) && (await stat(place).catch(() => null)) === null)
    place = dirname(place);
  // Root may write everywhere; the daemon runs as the owner of the data.
  const asRoot = process.geteuid?.() === 0;
  const owner = asRoot ? await stat(postgresql.data_dir).catch(() => null) : null;
  const allowed =
    owner === null
      ? await succeeds(access(place, constants.W_OK | constants.X_OK))
      : mayWrite(await stat(place), owner);
  if (allowed) return [];
  return [
    `tenure.state_dir: ${folder} cannot be written, so the daemon will not start: no write permission on ${place}; choose another directory, or run as root: install -d -m 700 -o postgres ${folder}`,
  ];
}

function mayWrite(place: Stats, { uid, gid }: Stats): boolean {
  const bit = place.uid === uid ? 0o200 : place.gid === gid ? 0o020 : 0o002;
  return (place.mode & bit) !== 0;
}

async function scriptWarnings(scripts: Effective['scripts']): Promise<readonly string[]> {
  const callbacks = Object.entries(scripts.callbacks).map(
    ([action, command]) => [`postgresql.callbacks.${action}`, command] as const,
  );
  const others = [
    ['postgresql.pre_promote', scripts.prePromote],
    ['postgresql.before_stop', scripts.beforeStop],
  ] as const;
  const warnings: string[] = [];
  for (const [key, command] of [...callbacks, ...others]) {
    let paths: readonly string[] = [];
    try {
      const words = shellWords(command ?? '');
      paths = words.filter((word) => word.startsWith('/'));
      // A relative command is not checked, because the daemon's PATH may differ.
      if (words[0]?.startsWith('/')) await access(words[0], constants.X_OK);
    } catch (error) {
      warnings.push(`${key} cannot be run: ${error instanceof Error ? error.message : ''}`);
    }
    if (!key.startsWith('postgresql.callbacks.')) continue;
    for (const path of paths) {
      const text = await scriptText(path);
      if (/\bmaster\b/.test(text) && !/\bprimary\b/.test(text))
        warnings.push(
          `${key}: ${path} mentions only the role master, but callbacks receive primary, as in Patroni 4; update the script`,
        );
    }
  }
  return warnings;
}

/** Returns '' if the file is unreadable or too large for a script. */
async function scriptText(path: string): Promise<string> {
  try {
    const { size } = await stat(path);
    return size > SCRIPT_BYTES ? '' : await readFile(path, 'latin1');
  } catch {
    return '';
  }
}
