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

/** Like `Promise.all`, for promises that have names. */
export async function awaitFields<T extends object>(
  promises: T,
): Promise<{ [K in keyof T]: Awaited<T[K]> }> {
  const entries = Object.entries(promises).map(async ([name, promise]) => [name, await promise]);
  return Object.fromEntries(await Promise.all(entries));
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

/** A map that holds only `value`, at that path. */
export function nested([key = '', ...rest]: readonly string[], value: unknown): Tree {
  return { [key]: rest.length === 0 ? value : nested(rest, value) };
}
