/** The settings that two sites share, and how one site takes over the other's changes. Pure. */

import { restoredDynamic } from '../../backup/source-settings.ts';
import type { Tree } from '../../base/objects.ts';
import { sharedBackup, withSharedBackup } from '../../config/cluster-backup.ts';
import { valuesByPath, withLeaf } from '../../config/leaves.ts';
import { sha256 } from '../registry.ts';
import { withDrill } from './link-keys.ts';
import type { Site } from './record.ts';

export const defaultStanza = (scope: string): string => scope.replace(/[^\w-]/g, '_');

/** The sites share all settings but those that name one site's consumers, scripts and servers. Both use one stanza. */
export function sharedSettings(config: Tree, scope: string): Tree {
  const backup = sharedBackup(config);
  const stanza = defaultStanza(scope);
  return withSharedBackup(
    restoredDynamic(withDrill(config, false), {}).dynamic,
    backup && { stanza, ...backup },
  );
}

/**
 * Gives a site that leaves the link a stanza of its own. The name includes the time, because the stanza from an
 * earlier removal would hold different WAL under the same file names.
 * @param seen the digests of the other site's settings
 * @returns null if the site takes no backups, or has its own stanza already
 */
export function withOwnStanza(
  config: Tree,
  scope: string,
  seen: Site['settings'],
  now: Date,
): { readonly config: Tree; readonly stanza: string } | null {
  const backup = sharedBackup(config);
  const path = JSON.stringify(['tenure', 'backup', 'stanza']);
  const own = digestsOf(sharedSettings(config, scope))[path];
  // If the other site's stanza is unknown, it may be the same one.
  const mayShareStanza = seen[path] === undefined || seen[path] === own;
  if (backup === undefined || !mayShareStanza) return null;
  const time = now.toISOString().slice(0, 19).replace(/[-:]/g, '').replace('T', '-');
  const stanza = `${defaultStanza(scope)}-${time}`;
  return { config: withSharedBackup(config, { ...backup, stanza }), stanza };
}

/** A digest of each value, by its path. A later comparison shows which settings have changed. */
export function digestsOf(settings: Tree): Site['settings'] {
  return Object.fromEntries(
    valuesByPath(settings).map(([path, value]) => [
      path,
      sha256(JSON.stringify(value)).slice(0, 12),
    ]),
  );
}

/**
 * Applies to `config` what the other site has changed since `seen`. A value that the operator has set at this site
 * therefore stays until the other site changes the same key.
 * @param settings the other site's present settings
 */
export function withChanges(config: Tree, seen: Site['settings'], settings: Tree): Tree {
  const digests = digestsOf(settings);
  const values = new Map(valuesByPath(settings));
  const removed = Object.keys(seen).filter((path) => !values.has(path));
  const changed = Object.keys(digests).filter((path) => digests[path] !== seen[path]);
  return [...removed, ...changed].reduce(
    (tree, path) => withLeaf(tree, JSON.parse(path), values.get(path)),
    config,
  );
}
