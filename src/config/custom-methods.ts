/** Custom bootstrap and replica creation methods, each configured in a section of its name. */

import { isObject, type Tree } from '../base/objects.ts';
import type { CustomMethod } from '../postgres/options.ts';
import { parseBoolean } from './schema/values.ts';

/** The keys of a section that the daemon interprets. The others are passed to the program. */
const OWN_KEYS = new Set([
  'command',
  'no_params',
  'no_leader',
  'no_master',
  'keep_data',
  'recovery_conf',
  'keep_existing_recovery_conf',
]);

/** Reads a method from its section. The command defaults to the method's name. */
export function methodOf(name: string, section: unknown): CustomMethod {
  const settings: Tree = isObject(section) ? section : {};
  const flag = (key: string): boolean => parseBoolean(settings[key]) ?? false;
  const command = settings.command;
  return {
    name,
    command: typeof command === 'string' && command.trim() !== '' ? command : name,
    options: Object.fromEntries(
      Object.entries(settings).flatMap(([key, value]) =>
        OWN_KEYS.has(key) || isObject(value) || Array.isArray(value) || value === null
          ? []
          : [[key, String(value)]],
      ),
    ),
    noParameters: flag('no_params'),
    keepData: flag('keep_data'),
    ...((flag('no_leader') || flag('no_master')) && { noLeader: true }),
  };
}

/**
 * Returns each invalid key with its allowed value; the key '' means the section itself. A bootstrap method is
 * `required`, because an empty cluster would otherwise be created instead of the restored one.
 */
export function methodFaults(
  section: unknown,
  required: boolean,
): readonly (readonly [string, string])[] {
  if (section === undefined && !required) return [];
  if (!isObject(section)) return [['', 'a map with a command']];
  const faults: [string, string][] = [];
  const { command } = section;
  if (command === undefined && required) faults.push(['command', 'a command line']);
  if (command !== undefined && (typeof command !== 'string' || command.trim() === ''))
    faults.push(['command', 'a command line']);
  for (const key of ['no_params', 'no_leader', 'keep_data', 'keep_existing_recovery_conf']) {
    if (section[key] !== undefined && parseBoolean(section[key]) === undefined)
      faults.push([key, 'on, off, true, false, yes, no, 1 or 0']);
  }
  if (section.recovery_conf !== undefined && !isObject(section.recovery_conf))
    faults.push(['recovery_conf', 'a map of settings']);
  return faults;
}

/** The parent and name of each method's section, so that it is not reported as an unknown key. */
export function methodSections(tree: Tree): readonly (readonly [string, string])[] {
  const postgresql = isObject(tree.postgresql) ? tree.postgresql : {};
  const bootstrap = isObject(tree.bootstrap) ? tree.bootstrap : {};
  const names = replicaMethodNames(
    postgresql,
    isObject(bootstrap.dcs) ? bootstrap.dcs.standby_cluster : null,
  );
  const found: [string, string][] = names
    .filter((name) => name !== 'basebackup')
    .map((name) => ['postgresql', name]);
  if (typeof bootstrap.method === 'string' && bootstrap.method !== 'initdb')
    found.push(['bootstrap', bootstrap.method]);
  return found;
}

/** Every name in `create_replica_methods` of these sections. */
export function replicaMethodNames(...sections: readonly unknown[]): readonly string[] {
  const lists = sections.filter(isObject).map((section) => section.create_replica_methods);
  return [...new Set<unknown>(lists.filter(Array.isArray).flat())].filter(
    (name) => typeof name === 'string',
  );
}
