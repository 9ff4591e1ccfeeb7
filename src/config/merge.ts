/** Merges configuration maps. */

import { isObject, type Tree } from '../base/objects.ts';
import { SLOT_KEYS } from '../core/model/settings.ts';

/** `over` wins; maps are merged key by key, everything else is replaced. */
export function overlay(base: Tree, over: Tree): Record<string, unknown> {
  const merged: Record<string, unknown> = { ...base };
  for (const [key, value] of Object.entries(over)) {
    const below = merged[key];
    merged[key] = isObject(below) && isObject(value) ? overlay(below, value) : value;
  }
  return merged;
}

/**
 * Merges a later file into the earlier ones, as Patroni does: null removes a key, and a new map is taken whole.
 * @param onRemoved called with each value that a null removes
 */
export function patched(
  base: Tree,
  over: Tree,
  onRemoved: (path: string, value: unknown) => void,
): Tree {
  const merged = new Map(Object.entries(base));
  for (const [key, value] of Object.entries(over)) {
    const below = merged.get(key);
    if (value === null) {
      if (merged.delete(key)) onRemoved(key, below);
    } else if (isObject(below) && isObject(value))
      merged.set(
        key,
        patched(below, value, (path, old) => onRemoved(`${key}.${path}`, old)),
      );
    else merged.set(key, value);
  }
  return Object.fromEntries(merged);
}

/** A key without a value counts as not set, except among permanent slots, where it names a physical slot. */
export function withoutNulls(tree: Tree, at = ''): Record<string, unknown> {
  const slots = SLOT_KEYS.some((key) => at === `${key}.` || at === `bootstrap.dcs.${key}.`);
  return Object.fromEntries(
    Object.entries(tree).flatMap(([key, value]) => {
      if (value === undefined || (value === null && !slots)) return [];
      return [[key, isObject(value) ? withoutNulls(value, `${at}${key}.`) : value]];
    }),
  );
}
