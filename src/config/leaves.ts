/** Reads and changes the single values of a configuration tree. Pure. */
import { isObject, type Tree } from '../base/objects.ts';

/** Lists each value with its path. A path is a JSON array, because a key may contain dots. An empty map is a value. */
export function valuesByPath(tree: Tree, at: readonly string[] = []): [string, unknown][] {
  return Object.entries(tree).flatMap(([key, value]): [string, unknown][] =>
    isObject(value) && Object.keys(value).length > 0
      ? valuesByPath(value, [...at, key])
      : [[JSON.stringify([...at, key]), value]],
  );
}

/** Sets the value at a path. `undefined` removes the key, and each map that becomes empty through that. */
export function withLeaf(tree: Tree, [key = '', ...rest]: readonly string[], value: unknown): Tree {
  const { [key]: before, ...others } = tree;
  if (rest.length === 0) return value === undefined ? others : { ...tree, [key]: value };
  const inner = withLeaf(isObject(before) ? before : {}, rest, value);
  return Object.keys(inner).length === 0 ? others : { ...tree, [key]: inner };
}
