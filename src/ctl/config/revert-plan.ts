/** What `revert-config` writes: an earlier version, with those present values that it must not or cannot undo. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { isObject, type Tree, valueAt } from '../../base/objects.ts';
import { hasWithheld, withheld } from '../../config/withheld-secrets.ts';
import { isDrill, SLOT_KEYS } from '../../core/model/settings.ts';
import { withDrill } from '../../machines/sites/link-keys.ts';
import { CtlError } from '../../procedures/errors.ts';
import type { ConfigVersion } from '../../protocol/config-history.ts';
import { configAt } from './history.ts';

/** The keys that hold a state of the cluster, with the commands that change it. Other procedures have keys in etcd. */
const STATE_KEYS: Readonly<Record<string, string>> = {
  pause: 'tenurectl pause or resume',
  standby_cluster: 'tenurectl promote-cluster, demote-cluster or edit-config',
};

/**
 * @param versions newest first
 * @param stored null if `/config` is missing or invalid
 * @throws CtlError the cluster cannot return to this revision
 */
export function planRevert(
  versions: readonly ConfigVersion[],
  revision: number,
  stored: Tree | null,
): { readonly config: Tree; readonly warnings: readonly string[] } {
  const earlier = configAt(versions, revision);
  const migration = versions.find(({ author }) => author?.via === 'tenurectl migrate-config');
  if (migration !== undefined && migration.revision > revision)
    throw new CtlError(
      `revision ${revision} lacks the settings that migrate-config moved out of the machines' files in revision ${migration.revision}; choose a later one, or use edit-config`,
    );
  // The members still apply the last valid version.
  const present = stored ?? versions.map(({ config }) => config).find(isObject) ?? {};
  const warnings: string[] = [];
  const wanted: Record<string, unknown> = { ...earlier };
  for (const [key, commands] of Object.entries(STATE_KEYS)) {
    wanted[key] = present[key];
    if (!isDeepStrictEqual(earlier[key] || null, withheld(present[key] || null, [key])))
      warnings.push(`${key} stays as it is; to change it, use ${commands}`);
  }
  const config = withDrill(
    withPresentSecrets(wanted, stored ?? {}, [], warnings),
    isDrill(present),
  );
  for (const name of slotNames(present))
    if (!slotNames(config).includes(name))
      warnings.push(`the permanent slot ${name} will be dropped, with its consumer's position`);
  return { config, warnings };
}

function slotNames(config: Tree): string[] {
  return SLOT_KEYS.flatMap((key) => (isObject(config[key]) ? Object.keys(config[key]) : []));
}

/** The history has no secrets, so each value that had one comes from the present configuration. */
function withPresentSecrets(
  section: Tree,
  present: Tree,
  parent: readonly string[],
  warnings: string[],
): Tree {
  const restored = (value: unknown, path: readonly string[]): unknown => {
    if (!hasWithheld(value)) return value;
    if (isObject(value)) return withPresentSecrets(value, present, path, warnings);
    const now = valueAt(present, path);
    const items = Array.isArray(value) && Array.isArray(now) ? withItems(value, now, path) : null;
    const outcome = items ? 'the items with a secret stay as they are' : 'the key stays as it is';
    warnings.push(`${path.join('.')} had a secret, which was not recorded; ${outcome}`);
    return items ?? now;
  };
  return Object.fromEntries(
    Object.entries(section)
      .map(([key, value]) => [key, restored(value, [...parent, key])])
      .filter(([, value]) => value !== undefined),
  );
}

/** Null unless each item with a secret, such as an LDAP rule, matches exactly one present item. */
function withItems(
  earlier: readonly unknown[],
  present: readonly unknown[],
  path: readonly string[],
): unknown[] | null {
  const matches = earlier.map((item) =>
    hasWithheld(item)
      ? present.filter((one) => isDeepStrictEqual(withheld(one, path), item))
      : [item],
  );
  return matches.every(({ length }) => length === 1) ? matches.flat() : null;
}
