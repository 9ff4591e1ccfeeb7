/** Merge-patch, as `PATCH /config` and `tenurectl edit-config` understand it (C-3.6). Pure. */
import { isObject, type Tree } from '../base/objects.ts';

/**
 * Null deletes, maps are merged, everything else replaces. Values keep their types, and keys that
 * nobody knows stay (appendix B 17).
 */
export function merge(base: Tree, patch: Tree): Tree {
  // A Map, because `__proto__` is a name like any other in JSON.
  const merged = new Map(Object.entries(base));
  for (const [key, value] of Object.entries(patch)) {
    const below = merged.get(key);
    if (value === null) merged.delete(key);
    else merged.set(key, isObject(value) ? merge(isObject(below) ? below : {}, value) : value);
  }
  return Object.fromEntries(merged);
}
