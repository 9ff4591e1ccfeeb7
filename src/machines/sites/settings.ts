/** The dynamic configuration of two sites: what they share, and the keys that link them. Pure. */
import { restoredDynamic } from '../../backup/source-settings.ts';
import { isObject } from '../../base/objects.ts';
import { sharedBackup, withSharedBackup } from '../../config/cluster-backup.ts';
import type { Tree } from '../../config/merge.ts';
import { SITE_SLOT } from '../../core/model/names.ts';
import { isDrill, SLOT_KEYS } from '../../core/model/settings.ts';
import { hostPort } from '../layout.ts';
import { sha256 } from '../registry.ts';
import type { Description, Site } from './record.ts';

/** A standby cluster with this section follows nobody, so its own commits stay readable and are not rewound. */
export const STOPPED_SECTION = { restore_command: 'exit 1' };

export function followingSection(other: Description, port: number) {
  const leaders = other.machines.filter(({ readOnly }) => !readOnly);
  const host = leaders.map(({ address }) => hostPort(address, port)).join(',');
  return { host, primary_slot_name: SITE_SLOT };
}

export const isFollowing = ({ standby_cluster: section }: Tree): boolean =>
  isObject(section) && Boolean(section.host);

export const defaultStanza = (scope: string): string => scope.replace(/[^\w-]/g, '_');

export const withDrill = (config: Tree, isOpen: boolean): Tree =>
  isOpen === isDrill(config) ? config : withLeaf(config, ['tenure', 'drill'], isOpen || undefined);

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
 * Gives a site that leaves the link a stanza of its own. The name has the time, because the stanza of an
 * earlier split would hold other WAL under the same names.
 * @param seen the other site's settings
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
  if (backup === undefined || own !== (seen[path] ?? own)) return null;
  const time = now.toISOString().slice(0, 19).replace(/[-:]/g, '').replace('T', '-');
  const stanza = `${defaultStanza(scope)}-${time}`;
  return { config: withSharedBackup(config, { ...backup, stanza }), stanza };
}

/** By path, as JSON, because a name may contain dots. */
function leavesOf(tree: Tree, at: readonly string[] = []): [string, unknown][] {
  return Object.entries(tree).flatMap(([key, value]): [string, unknown][] =>
    isObject(value) && Object.keys(value).length > 0
      ? leavesOf(value, [...at, key])
      : [[JSON.stringify([...at, key]), value]],
  );
}

/** Undefined removes the key, and each map that becomes empty. */
function withLeaf(tree: Tree, [key = '', ...rest]: readonly string[], value: unknown): Tree {
  const { [key]: before, ...others } = tree;
  const inner = rest.length > 0 ? withLeaf(isObject(before) ? before : {}, rest, value) : null;
  const next = inner === null ? value : Object.keys(inner).length > 0 ? inner : undefined;
  return next === undefined ? others : { ...tree, [key]: next };
}

export function digestsOf(settings: Tree): Site['settings'] {
  return Object.fromEntries(
    leavesOf(settings).map(([path, value]) => [path, sha256(JSON.stringify(value)).slice(0, 12)]),
  );
}

/** Takes over what the other site has changed since `seen`. A value that was set here stays until then. */
export function withChanges(config: Tree, seen: Site['settings'], settings: Tree): Tree {
  const [now, values] = [digestsOf(settings), new Map(leavesOf(settings))];
  const removed = Object.keys(seen).filter((path) => !values.has(path));
  const changed = Object.keys(now).filter((path) => now[path] !== seen[path]);
  return [...removed, ...changed].reduce(
    (tree, path) => withLeaf(tree, JSON.parse(path), values.get(path)),
    config,
  );
}

export function withSiteSlot(config: Tree, wanted: boolean): Tree {
  const key = SLOT_KEYS.find((one) => Object.keys(config[one] ?? {}).length > 0) ?? 'slots';
  const slot = wanted ? { type: 'physical', cluster_type: 'primary' } : undefined;
  return withLeaf(config, [key, SITE_SLOT], slot);
}
