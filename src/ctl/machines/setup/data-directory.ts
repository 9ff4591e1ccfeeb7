/**
 * `--data-dir`. The owner must be able to rename the data directory and to create others beside it: the daemon's state,
 * a new clone, and the data that an upgrade or a restore keeps.
 */
import { constants, existsSync } from 'node:fs';
import { dirname, isAbsolute, join, resolve } from 'node:path';
import { invalid } from '../../../base/errors.ts';
import { mayAccess } from '../../../base/users/account.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import { type Layout, newDataFolder } from '../../../machines/layout.ts';
import type { Machine } from '../../../machines/settings.ts';
import {
  canRename,
  isEmpty,
  isMountPoint,
  nearestExisting,
  PLAIN_PATH,
} from '../../../machines/system/folders.ts';

/** The directory itself where that is possible, and otherwise its subdirectory with the cluster's name. */
export function dataDirFrom(
  given: string | undefined,
  { etc, lib }: Layout,
  scope: string,
): string | undefined {
  if (given === undefined) return undefined;
  const path = resolve(given);
  if (!isAbsolute(given) || !PLAIN_PATH.test(path))
    throw invalid('--data-dir', given, 'an absolute path of letters, digits and . / @ + - _');
  if ([etc, lib].some((own) => `${path}/`.startsWith(`${own}/`)))
    throw invalid('--data-dir', given, `a path outside ${etc} and ${lib}`);
  const parent = dirname(path);
  const getsParent = !existsSync(parent) || (isMountPoint(parent) && isEmpty(parent));
  // Another server's directory is named as a problem, and gets no subdirectory.
  const holdsData = existsSync(join(path, 'PG_VERSION'));
  return getsParent || canRename(path) || holdsData ? path : join(path, scope);
}

/** Without the option. Undefined stands for Debian's folder; machine.yml records any other, so that it never changes. */
export function defaultDataDir(layout: Layout, scope: string): string | undefined {
  const folder = newDataFolder(layout);
  return folder === layout.databases ? undefined : join(folder, scope);
}

/** @param hasRoot root creates a missing directory, and gives an empty one to the owner */
export function dataDirProblems(
  { data_dir: dataDir }: Machine,
  owner: string,
  hasRoot: boolean,
): string[] {
  if (dataDir === undefined) return [];
  const folder = dirname(dataDir);
  const existing = nearestExisting(folder);
  if (mayAccess(existing) || (hasRoot && isEmpty(folder) && mayAccess(existing, constants.X_OK)))
    return [];
  return [
    `${owner} cannot write to ${existing}; give --data-dir a new or empty directory that ${owner} can reach`,
  ];
}

/** Whether an earlier run with this option has set up the machine. */
export function isChosen(given: string, machine: Machine): boolean {
  return [resolve(given), resolve(given, machine.scope)].includes(dataDirOf(machine));
}
