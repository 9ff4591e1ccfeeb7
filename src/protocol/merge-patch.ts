/** Merge-patch, as `PATCH /config` and `tenurectl edit-config` understand it (C-3.6). Pure. */
import { isObject, type Tree } from '../base/objects.ts';

/**
 * Null deletes, maps are merged, everything else replaces. Values keep their types, and keys that
 * nobody knows stay (appendix B 17).
 */
export function merge(base: Tree, patch: Tree): Tree {
  const merged: Record<string, unknown> = { ...base };
  for (const [key, value] of Object.entries(patch)) {
    const below = Object.hasOwn(merged, key) ? merged[key] : undefined;
    if (value === null) delete merged[key];
    else define(merged, key, isObject(value) ? merge(isObject(below) ? below : {}, value) : value);
  }
  return merged;
}

/** `__proto__` is a name like any other in JSON. */
function define(target: Record<string, unknown>, key: string, value: unknown): void {
  Object.defineProperty(target, key, {
    value,
    enumerable: true,
    configurable: true,
    writable: true,
  });
}
