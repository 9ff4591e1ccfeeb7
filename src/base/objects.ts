/** A map of parsed JSON or YAML. */
export type Tree = Readonly<Record<string, unknown>>;

/** Whether parsed JSON or YAML is a map, rather than a list, null or a scalar. */
export function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** The map at `path`. Empty if there is none. */
export function treeAt(root: unknown, ...path: string[]): Tree {
  const value = valueAt(root, path);
  return isObject(value) ? value : {};
}

/** The string at `path`. Empty if there is none. */
export function stringAt(root: unknown, ...path: string[]): string {
  const value = valueAt(root, path);
  return typeof value === 'string' ? value : '';
}

/** The value at `path`, or undefined if the path does not exist. */
export function valueAt(root: unknown, path: readonly PropertyKey[]): unknown {
  let value = root;
  for (const part of path) {
    if (typeof value !== 'object' || value === null) return undefined;
    value = (value as Record<PropertyKey, unknown>)[part];
  }
  return value;
}
